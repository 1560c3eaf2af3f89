package kv

// SortTarget is the property by which a Query orders keys. The numbers are part of the command format.
type SortTarget uint8

// The sort targets. Keys that are equal in the target come in key order.
const (
	SortKey SortTarget = iota
	SortVersion
	SortCreateRevision
	SortModRevision
	SortValue
)

// Query refines an OpRange. The operation's Reverse makes the order descending. Its Limit applies after the filters and the
// order. It has no upper bound, and 0 means no limit. The range may be empty.
type Query struct {
	// Revision is the revision to read. With 0 the query sees the earlier changes of its transaction.
	Revision Revision
	SortBy   SortTarget
	// The filters are inclusive bounds; 0 means none.
	MinModRevision, MaxModRevision       Revision
	MinCreateRevision, MaxCreateRevision Revision
	// Count requests OpResult.Count. CountOnly requests it instead of the items.
	Count, CountOnly bool
}

// Admits reports whether a key with these revisions passes the filters.
func (q *Query) Admits(create, mod Revision) bool {
	within := func(r, low, high Revision) bool { return r >= low && (high == 0 || r <= high) }
	return within(mod, q.MinModRevision, q.MaxModRevision) && within(create, q.MinCreateRevision, q.MaxCreateRevision)
}
