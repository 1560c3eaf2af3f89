package kv

import (
	"fmt"
	"strconv"
	"time"

	"github.com/settkv/sett/kv/input"
)

// LeaseID identifies a lease. 0 means no lease. The ids that the cluster chooses are positive.
type LeaseID int64

// String returns the id as the HTTP API and etcdctl spell it: 16 hexadecimal digits.
func (id LeaseID) String() string { return fmt.Sprintf("%016x", uint64(id)) }

// ParseLeaseID reads the result of String. Leading zeros may be missing.
func ParseLeaseID(s string) (LeaseID, error) {
	n, err := strconv.ParseUint(input.Word(s), 16, 64)
	if err != nil || n == 0 {
		if n, err := strconv.ParseInt(input.Word(s), 10, 64); err == nil && n > 0 {
			return 0, Errorf(CodeInvalidArgument, "%d is not the id of a lease: an id has up to 16 hexadecimal digits; for this decimal id of etcd's JSON, use %s", n, LeaseID(n))
		}
		return 0, Errorf(CodeInvalidArgument, "%+.40q is not the id of a lease: an id has up to 16 hexadecimal digits, and is not 0", s)
	}
	return LeaseID(n), nil
}

// MinLeaseTTL and MaxLeaseTTL bound the time to live of a lease. The upper bound is etcd's.
const (
	MinLeaseTTL = time.Second
	MaxLeaseTTL = 9_000_000_000 * time.Second
)

// MaxLeaseKeys and MaxLeaseKeyBytes bound the keys of one lease, because its end deletes them in one revision.
// The cluster setting MaxRevisionKeys can raise both.
const (
	MaxLeaseKeys     = MaxTouchedKeys
	MaxLeaseKeyBytes = 64 << 20
)

// Lease keeps keys alive while its holder renews it. When it ends, all its keys are deleted in one revision.
type Lease struct {
	ID LeaseID
	// TTL is the time that a renewal gives.
	TTL time.Duration
	// Remaining is the time that is left without a renewal. A change of leader can only add to it.
	Remaining time.Duration
	// Owner is the name of the token that was granted the lease, or "" if requests needed none.
	Owner string
	// KeyCount is the number of its keys. Keys lists, in order, those that the caller may read, if they were requested.
	KeyCount uint64
	Keys     []string
}

// CheckLeaseTTL rejects a time to live that is not between MinLeaseTTL and MaxLeaseTTL.
func CheckLeaseTTL(d time.Duration) error {
	if d < MinLeaseTTL || d > MaxLeaseTTL {
		return Errorf(CodeInvalidArgument, "the ttl of a lease must be %s to %s, not %s", FormatDuration(MinLeaseTTL), FormatDuration(MaxLeaseTTL), FormatDuration(d))
	}
	return nil
}

// NoLease returns the error for a lease that is unknown or has ended.
func NoLease(id LeaseID) *Error {
	return NotApplied(CodeNotFound, "there is no lease %s: it has ended, or was never granted", id).Because(ReasonNoLease)
}
