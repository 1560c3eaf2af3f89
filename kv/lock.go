package kv

import (
	"strconv"
	"strings"

	"github.com/settkv/sett/kv/jobkey"
)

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
	fence := max(c.Fence, 1) // no key has revision 1; with 0, the condition would hold for a free lock
	return Cond{Key: c.Key, Target: CondCreateRevision, Op: CmpEqual, Number: uint64(fence)}
}

// ClaimKey returns the key by which a lease claims the lock name.
func ClaimKey(name string, lease LeaseID) string {
	return name + "/" + strconv.FormatInt(int64(lease), 16)
}

// ParseClaimKey is the inverse of ClaimKey. The lease is 0 if key has another form. Such a key is a claim only while it
// is attached to that lease.
func ParseClaimKey(key string) (name string, lease LeaseID) {
	slash := strings.LastIndexByte(key, '/')
	id, err := strconv.ParseInt(key[slash+1:], 16, 64)
	if slash < 0 || err != nil || ClaimKey(key[:slash], LeaseID(id)) != key {
		return "", 0
	}
	return key[:slash], LeaseID(id)
}

// IsClaim reports whether the item is the claim of a job, or of a lock, whose key ends with the id of its own lease.
func (it *Item) IsClaim() bool {
	_, lease := ParseClaimKey(it.Key)
	return lease != 0 && lease == it.Lease || it.ContentType == jobkey.ClaimType
}

// MaxLockLimit is the highest number of holders of a semaphore.
const MaxLockLimit = 1000

// The reasons of errors about locks and elections.
const (
	ReasonLockHeld  Reason = "lock-held"  // conflict: others held the lock until the timeout
	ReasonNotHolder Reason = "not-holder" // conflict or not-found: the lease does not hold the lock, or has lost its place
	ReasonVacant    Reason = "vacant"     // not-found: the election has no leader
)
