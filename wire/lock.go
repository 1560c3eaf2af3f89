package wire

import (
	"fmt"
	"unicode/utf8"

	"github.com/settkv/sett/kv"
)

type (
	// Claim is the JSON form of a kv.Claim.
	Claim struct {
		pairForm
		Fence kv.Revision `json:"fence,omitzero"`
		Lease LeaseID     `json:"lease,omitzero"`
	}
	// Lock is the queue of a lock. Holder is the first of Holders, or nil.
	Lock struct {
		Holder  *Claim  `json:"holder"`
		Holders []Claim `json:"holders"`
		Waiters []Claim `json:"waiters"`
	}
	// NamedLock is a Lock in a list. A name that is not valid UTF-8 is in NameBase64.
	NamedLock struct {
		Name       text `json:"name,omitzero"`
		NameBase64 blob `json:"name_base64,omitzero"`
		Lock
	}
	// Locks is a page of locks. If More is set, Next is the parameter "after" of the following page.
	Locks struct {
		Locks []NamedLock `json:"locks"`
		More  bool        `json:"more"`
		Next  LeaseID     `json:"next,omitzero"`
	}
)

// NewNamedLock returns the JSON form of a queue with its name.
func NewNamedLock(name string, holders, waiters []kv.Claim) NamedLock {
	l := NamedLock{Lock: NewLock(holders, waiters)}
	l.Name, l.NameBase64 = split(name)
	return l
}

// NewFence returns the response to a granted claim. It is also the condition that the claim is still held.
func NewFence(c kv.Claim) Claim {
	return Claim{pairForm: pairForm{keyForm: newKeyForm(c.Key)}, Fence: c.Fence}
}

// NewLeader returns the JSON form of the leader of an election.
func NewLeader(c kv.Claim) Claim {
	return Claim{newPairForm(c.Key, c.Value, split), c.Fence, LeaseID(c.Lease)}
}

// NewLock returns the JSON form of a queue.
func NewLock(holders, waiters []kv.Claim) Lock {
	form := func(c kv.Claim) Claim {
		f := NewFence(c)
		f.Lease = LeaseID(c.Lease)
		return f
	}
	l := Lock{Holders: mapped(holders, form), Waiters: mapped(waiters, form)}
	if len(holders) > 0 {
		l.Holder = &l.Holders[0]
	}
	return l
}

// Claim returns the claim that f describes.
func (f Claim) Claim() (c kv.Claim, err error) {
	c = kv.Claim{Lease: kv.LeaseID(f.Lease), Fence: f.Fence}
	if c.Key, err = f.key(); err == nil {
		c.Value, err = join(f.Value, f.ValueBase64)
	}
	return c, err
}

// The types of the lines that observe an election, besides "progress" and "error", which are those of a watch.
const (
	LineLeader = "leader"
	LineVacant = "vacant"
)

// AppendLeader appends the line that reports the leader of an election at rev. next is used as in AppendItem.
func AppendLeader(dst []byte, c *kv.Claim, rev kv.Revision, next func([]byte) []byte) []byte {
	dst = appendUint(dst, `{"type":"leader","revision":`, uint64(rev))
	dst = appendValue(append(appendKey(append(dst, ','), c.Key), ','), c.Value, utf8.Valid(c.Value), next)
	return append(appendLease(appendUint(dst, `,"fence":`, uint64(c.Fence)), c.Lease), '}')
}

// AppendVacant appends the line that reports that an election has no leader at rev.
func AppendVacant(dst []byte, rev kv.Revision) []byte {
	return append(appendUint(dst, `{"type":"vacant","revision":`, uint64(rev)), '}')
}

// ElectionLine is a line of an observed election. If only Revision is set, it reports progress.
type ElectionLine struct {
	Revision kv.Revision
	// Leader is the new leader, or the leader with a new value. Vacant reports that there is none.
	Leader *kv.Claim
	Vacant bool
	// Err is the error that ended the stream.
	Err *kv.Error
}

// ParseElectionLine parses a line of an observed election.
func ParseElectionLine(data []byte) (l ElectionLine, err error) {
	var f struct {
		Revision kv.Revision `json:"revision"`
		Claim
		WatchFailure
	}
	if err := Unmarshal(data, &f); err != nil {
		return l, err
	}
	l.Revision = f.Revision
	switch f.Type {
	case "progress":
	case LineVacant:
		l.Vacant = true
	case LineLeader:
		l.Leader = new(kv.Claim)
		*l.Leader, err = f.Claim.Claim()
	case "error":
		l.Err = (&Problem{Code: f.Code, Detail: f.Detail, OldestRevision: f.OldestRevision}).Err()
	default:
		err = fmt.Errorf("type %s", Quote(f.Type))
	}
	return l, err
}
