package fsm

import "github.com/settkv/sett/kv"

// The limits of one transaction with the lowest value of the setting MaxRevisionKeys. They are constants of the format,
// equal on every node. Deleted keys do not count, because nodes remove them at different times.
const (
	maxVisitedKeys   = kv.MaxTouchedKeys
	maxWrittenBytes  = 64 << 20
	maxReturnedBytes = 64 << 20
	// maxReturnedKeys bounds the memory of a result if its keys are short.
	maxReturnedKeys = 250_000
	// maxComparedBytes bounds the bytes that are read to compare values, and maxSortedBytes the memory of a sort.
	maxComparedBytes = 64 << 20
	maxSortedBytes   = 64 << 20

	// returnedSlack is added to the limit of returned bytes, so that a value of the largest size can be returned with
	// its key.
	returnedSlack = 64 << 10
	// rangeCost is the number of keys that each range after the first counts for. Opening a range takes about as long
	// as reading that many keys.
	rangeCost = 4
	// pastCost is the number of keys that a range of a past revision counts for in addition. It may have to skip compacted
	// history, which can't be counted, because nodes remove it at different times.
	pastCost = 500
	// heldShare limits the keys that a command may hold in memory to MaxRevisionKeys/heldShare. A transaction that only
	// deletes one range is exempt, because it needs no memory for each key; see tail.
	heldShare = 10
)

// limits are the limits of a transaction under the cluster settings.
type limits struct {
	held  int // keys that a command may visit, or a lease may have
	whole int // keys that the delete of a range may visit, if it is the only operation
	value uint64
	// set is false until the cluster has MaxRevisionKeys. Results and their messages are then those of the second level.
	set bool
}

func limitsOf(s *kv.ClusterSettings) limits {
	l := limits{whole: s.RevisionKeys(), value: s.MaxValueBytes, set: s.MaxRevisionKeys != 0}
	l.held = max(maxVisitedKeys, l.whole/heldShare)
	if l.value == 0 || l.value > kv.MaxValueBytesBound {
		l.value = kv.MaxValueBytesBound
	}
	return l
}

// scaled raises one of the constant limits in proportion to held.
func (l limits) scaled(limit uint64) uint64 { return limit * uint64(l.held) / maxVisitedKeys }

// returned returns how many bytes of items a transaction in the log may return. Its result must fit a message between
// nodes.
func (l limits) returned(writes bool) uint64 {
	switch {
	case !writes:
		return maxReturnedBytes + returnedSlack
	case l.set:
		return min(l.scaled(kv.MaxValueBytesBound), maxReturnedBytes) + returnedSlack
	}
	return l.value + returnedSlack
}

// ofLease returns the most keys that a lease may have, and their size in bytes.
func (l limits) ofLease() (keys, bytes int64) {
	return int64(l.scaled(kv.MaxLeaseKeys)), int64(l.scaled(kv.MaxLeaseKeyBytes))
}

// visits returns how many keys a transaction may visit whose chosen branch has ops.
func (l limits) visits(ops []kv.Op) int {
	if isLoneDelete(ops) {
		return l.whole
	}
	return l.held
}

func isLoneDelete(ops []kv.Op) bool { return len(ops) == 1 && ops[0].Kind == kv.OpDeleteRange }

// errTooMany returns the error of a transaction that visits more than limit keys.
func (l limits) errTooMany(limit int) error {
	if !l.set {
		return kv.NotApplied(kv.CodeTooLarge, msgTooManyKeys)
	}
	return kv.NotApplied(kv.CodeTooLarge, "this transaction may visit %d keys at most; split it, name smaller ranges, "+
		"or raise the cluster setting max_revision_keys", limit)
}
