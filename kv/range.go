package kv

import (
	"strings"
)

// Range is an interval of keys in bytewise order, from Start (inclusive) to End (exclusive).
// With an empty Start it begins at the first key, and with an empty End it includes the last.
// The Go client deletes no range with an empty bound: use FirstKey, NoEnd or AllKeys there.
type Range struct{ Start, End string }

// FirstKey is the smallest key.
const FirstKey = "\x00"

var (
	// NoEnd is greater than every key.
	NoEnd = strings.Repeat("\xff", MaxKeyBytesBound+1)
	// AllKeys is the range of all keys.
	AllKeys = Range{Start: FirstKey, End: NoEnd}
)

// Short returns r with an empty End in place of NoEnd, and the zero Range for AllKeys.
func (r Range) Short() Range {
	switch {
	case r == AllKeys:
		return Range{}
	case r.End == NoEnd:
		return Range{Start: r.Start}
	}
	return r
}

// PrefixRange returns the range of all keys that begin with prefix.
func PrefixRange(prefix string) Range { return Range{Start: prefix, End: PrefixEnd(prefix)} }

// PrefixEnd returns the smallest key that is greater than all keys with the prefix. It returns
// "" if there is none, because prefix is empty or consists of 0xFF bytes.
func PrefixEnd(prefix string) string {
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] != 0xFF {
			return prefix[:i] + string([]byte{prefix[i] + 1})
		}
	}
	return ""
}

// Contains reports whether key lies in r.
func (r Range) Contains(key string) bool {
	return key >= r.Start && (r.End == "" || key < r.End)
}

// Empty reports whether no key can lie in r.
func (r Range) Empty() bool { return r.End != "" && r.Start >= r.End }

// HasEmptyBound reports whether Start or End is empty. The range of a prefix has no empty bound unless the prefix is
// empty.
func (r Range) HasEmptyBound() bool { return r.Start == "" || r.End == "" && PrefixEnd(r.Start) != "" }

// Prefix returns the prefix that all keys of r share; ok is false if r is not a prefix range.
func (r Range) Prefix() (prefix string, ok bool) { return r.Start, PrefixEnd(r.Start) == r.End }

// Scan describes a read of a range.
type Scan struct {
	Range   Range
	Reverse bool
	// KeysOnly omits the values: Item.Value is nil. With Sizes, Item.OmittedBytes then has their lengths.
	KeysOnly, Sizes bool
	// Delimiter, if not empty, groups keys like directories. The scan looks for it after the first
	// len(Prefix) bytes of a key. All keys that are equal up to and including its first occurrence
	// become one entry with that common prefix.
	Delimiter string
	// Prefix is the prefix that all grouped keys share.
	Prefix string
	// Match makes the keys that it does not select come as Skipped entries. They form no common prefix.
	Match *Patterns
}

// ScanEntry is one result of a scan: an item, or the common prefix of grouped keys.
type ScanEntry struct {
	Item Item
	// CommonPrefix is set for grouped keys. Item is then zero.
	CommonPrefix string
	// Skipped marks a key that Scan.Match does not select. It is no result, and Item has only its Key. Such entries let
	// the caller bound its work, and continue with Scan.Rest.
	Skipped bool
}

// Rest returns the scan that continues s after its entry e. ok is false if no key can
// follow e.
func (s Scan) Rest(e ScanEntry) (rest Scan, ok bool) {
	rest = s
	switch {
	case s.Reverse && e.CommonPrefix != "":
		rest.Range.End = e.CommonPrefix
	case s.Reverse:
		rest.Range.End = e.Item.Key
	case e.CommonPrefix != "":
		rest.Range.Start = PrefixEnd(e.CommonPrefix)
		if rest.Range.Start == "" {
			return rest, false
		}
	default:
		rest.Range.Start = e.Item.Key + "\x00"
	}
	return rest, !rest.Range.Empty()
}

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

// History is a page of the changes of one key.
type History struct {
	// Revision is the revision at which the page was read. It has no later change.
	Revision Revision
	// Changes are sorted from the newest to the oldest. Their Previous is nil.
	Changes []*Event
	// More is true if older changes are kept. They are the page at the revision before the last of Changes.
	More bool
	// OldestRevision is the oldest revision that can be read. The history has every later change. Of the changes up
	// to it, only the put that was current at that revision is kept.
	OldestRevision Revision
}

// MayHaveEnded reports whether the key is absent at h.Revision, and may have existed before.
func (h History) MayHaveEnded() bool {
	return len(h.Changes) == 0 && h.OldestRevision > 1 || len(h.Changes) > 0 && h.Changes[0].Type != EventPut
}
