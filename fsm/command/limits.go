package command

import "github.com/settkv/sett/kv"

// The limits of one transaction with the lowest value of the setting MaxRevisionKeys. They are constants of the format,
// equal on every node. Deleted keys do not count, because nodes remove them at different times.
const (
	MaxVisitedKeys   = kv.MaxTouchedKeys
	MaxWrittenBytes  = 64 << 20
	MaxReturnedBytes = 64 << 20
	// MaxReturnedKeys bounds the memory of a result if its keys are short.
	MaxReturnedKeys = 250_000
	// MaxComparedBytes bounds the bytes that are read to compare values, and MaxSortedBytes the memory of a sort.
	MaxComparedBytes = 64 << 20
	MaxSortedBytes   = 64 << 20

	// ReturnedSlack is added to the limit of returned bytes, so that a value of the largest size can be returned with
	// its key.
	ReturnedSlack = 64 << 10
	// RangeCost is the number of keys that each range after the first counts for. Opening a range takes about as long
	// as reading that many keys.
	RangeCost = 4
	// PastCost is the number of keys that a range of a past revision counts for in addition. It may have to skip compacted
	// history, which can't be counted, because nodes remove it at different times.
	PastCost = 500
	// HeldShare limits the keys that a command may hold in memory to MaxRevisionKeys/HeldShare. A transaction that only
	// deletes one range is exempt, because it needs no memory for each key.
	HeldShare = 10
)

// Limits are the limits of a transaction under the cluster settings.
type Limits struct {
	Held  int // keys that a command may visit, or a lease may have
	whole int // keys that the delete of a range may visit, if it is the only operation
	Value uint64
	// set is false until the cluster has MaxRevisionKeys. Results and their messages are then those of the second level.
	set bool
}

// LimitsOf returns the limits under the settings.
func LimitsOf(s *kv.ClusterSettings) Limits {
	l := Limits{whole: s.RevisionKeys(), Value: s.MaxValueBytes, set: s.MaxRevisionKeys != 0}
	l.Held = max(MaxVisitedKeys, l.whole/HeldShare)
	if l.Value == 0 || l.Value > kv.MaxValueBytesBound {
		l.Value = kv.MaxValueBytesBound
	}
	return l
}

// Scaled raises one of the constant limits in proportion to Held.
func (l Limits) Scaled(limit uint64) uint64 { return limit * uint64(l.Held) / MaxVisitedKeys }

// Returned returns how many bytes of items a transaction in the log may return. Its result must fit a message between
// nodes.
func (l Limits) Returned(writes bool) uint64 {
	switch {
	case !writes:
		return MaxReturnedBytes + ReturnedSlack
	case l.set:
		return min(l.Scaled(kv.MaxValueBytesBound), MaxReturnedBytes) + ReturnedSlack
	}
	return l.Value + ReturnedSlack
}

// OfLease returns the most keys that a lease may have, and their size in bytes.
func (l Limits) OfLease() (keys, bytes int64) {
	return int64(l.Scaled(kv.MaxLeaseKeys)), int64(l.Scaled(kv.MaxLeaseKeyBytes))
}

// Visits returns how many keys a transaction may visit whose chosen branch has ops.
func (l Limits) Visits(ops []kv.Op) int {
	if IsLoneDelete(ops) {
		return l.whole
	}
	return l.Held
}

// IsLoneDelete reports whether ops only delete one range.
func IsLoneDelete(ops []kv.Op) bool { return len(ops) == 1 && ops[0].Kind == kv.OpDeleteRange }

// ErrTooMany returns the error of a transaction that visits more than limit keys.
func (l Limits) ErrTooMany(limit int) error {
	if !l.set {
		return kv.NotApplied(kv.CodeTooLarge, msgTooManyKeys)
	}
	return kv.NotApplied(kv.CodeTooLarge, "this transaction may visit %d keys at most; split it, name smaller ranges, "+
		"or raise the cluster setting max_revision_keys", limit)
}
