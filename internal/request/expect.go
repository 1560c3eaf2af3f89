package request

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"github.com/settkv/sett/kv"
)

// Tag identifies the content of a policy or a quota. It is 0 only if there is none. Tags are in the log, so all
// versions must compute the same ones.
type Tag uint64

// PolicyTag returns the tag of p.
func PolicyTag(p *kv.Policy) Tag {
	b := fmt.Appendf(nil, "policy %x %s", p.Name, p.Cluster)
	for _, r := range p.Rules {
		b = fmt.Appendf(b, " prefix %x %s", r.Prefix, r.Rights)
	}
	for _, r := range p.Ranges {
		b = fmt.Appendf(b, " range %x %x %s", r.Range.Start, r.Range.End, r.Rights)
	}
	return tagOf(b)
}

// QuotaTag returns the tag of q, or 0 if q has no limit.
func QuotaTag(q kv.DirectoryQuota) Tag {
	if q.Quota == (kv.Quota{}) {
		return 0
	}
	return tagOf(fmt.Appendf(nil, "quota %x %d %d", q.Directory, q.Keys, q.Bytes))
}

func tagOf(content []byte) Tag {
	sum := sha256.Sum256(content)
	return Tag(max(1, binary.BigEndian.Uint64(sum[:])))
}

// ConditionKind says what a Condition asks for. The numbers are part of the log's format.
type ConditionKind byte

// The kinds of condition.
const (
	Absent  ConditionKind = 0
	Present ConditionKind = 1
	Tagged  ConditionKind = 2 // present, with the Tag
)

// Condition is the state in which a change expects to find its policy or quota.
type Condition struct {
	Kind ConditionKind
	Tag  Tag
}

// Check returns precondition-failed unless c holds for the current tag. subject is "policy" or "quota". The messages
// are stored for retries, so they are part of the format.
func (c Condition) Check(subject string, current Tag) *kv.Error {
	switch {
	case c.Kind == Absent && current != 0:
		return kv.NotApplied(kv.CodePreconditionFailed, "the %s exists already", subject)
	case c.Kind != Absent && current == 0:
		return kv.NotApplied(kv.CodePreconditionFailed, "there is no such %s, and the precondition asks for one", subject)
	case c.Kind == Tagged && current != c.Tag:
		return kv.NotApplied(kv.CodePreconditionFailed, "the %s has changed; read it again", subject)
	}
	return nil
}

// String describes c for people.
func (c Condition) String() string {
	switch c.Kind {
	case Absent:
		return "absent"
	case Present:
		return "present"
	}
	return fmt.Sprintf("tag %d", c.Tag)
}
