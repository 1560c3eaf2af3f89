package kv

// Claim is the place of one lease in the queue of a lock or an election.
type Claim struct {
	// Key is the name of the lock, a slash, and the lease's id in hexadecimal without leading zeros.
	Key   string
	Lease LeaseID
	// Fence is the create revision of Key. It orders the queue, so a later holder has a higher one.
	Fence Revision
	// Value is the value of a candidate in an election.
	Value []byte
}

// Held returns the condition that the claim still exists. A claim that was granted holds its lock as long as it exists.
func (c Claim) Held() Cond {
	return Cond{Key: c.Key, Target: CondCreateRevision, Op: CmpEqual, Number: uint64(c.Fence)}
}

// MaxLockLimit is the highest number of holders of a semaphore.
const MaxLockLimit = 1000

// The reasons of errors about locks and elections.
const (
	ReasonLockHeld  Reason = "lock-held"  // conflict: others held the lock until the timeout
	ReasonNotHolder Reason = "not-holder" // conflict or not-found: the lease does not hold the lock, or has lost its place
	ReasonVacant    Reason = "vacant"     // not-found: the election has no leader
)
