package wire

import (
	"cmp"
	"errors"
	"time"
	"unicode/utf8"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
)

type (
	// JobName names a job. It is the response to a request that adds one.
	JobName struct {
		idForm
		keyForm
	}
	idForm struct {
		ID       text `json:"id,omitzero"`
		IDBase64 blob `json:"id_base64,omitzero"`
	}
	// jobForm is a kv.Job without its value.
	jobForm struct {
		JobName
		Claim       text        `json:"claim,omitzero"`
		ClaimBase64 blob        `json:"claim_base64,omitzero"`
		Fence       kv.Revision `json:"fence"`
		Attempt     uint64      `json:"attempt"`
		ContentType string      `json:"content_type,omitzero"`
	}
	enqueueForm struct {
		Queue       text   `json:"queue,omitzero"`
		QueueBase64 blob   `json:"queue_base64,omitzero"`
		Value       text   `json:"value,omitzero"`
		ValueBase64 blob   `json:"value_base64,omitzero"`
		ContentType string `json:"content_type,omitzero"`
		TTL         TTL    `json:"ttl,omitzero"`
		Delay       Span   `json:"delay,omitzero"`
	}
	// Retried is the JSON form of a kv.Retried.
	Retried struct {
		Returned uint64 `json:"returned"`
		Skipped  uint64 `json:"skipped"`
	}
)

// NewJobName returns the id and the key of j.
func NewJobName(j kv.Job) JobName {
	f := JobName{keyForm: newKeyForm(j.Key())}
	f.ID, f.IDBase64 = split(j.ID)
	return f
}

// appendJobID begins an object with the id of a job.
func appendJobID(dst []byte, id string) []byte {
	var f idForm
	f.ID, f.IDBase64 = split(id)
	object, _ := Marshal(f) // strings always marshal
	return append(dst, object[:len(object)-1]...)
}

func (f idForm) id() string { return either(f.ID, f.IDBase64) }

// setJobID makes f the result of r.JobID. r must have its ModRevision.
func (f idForm) setJobID(r *kv.OpResult) {
	r.Number = jobkey.Number(f.id())
	if r.JobID() != f.id() {
		r.Item = &kv.Item{Key: f.id()}
	}
}

// AppendJob appends the response to a request that has taken j. next is used as in AppendItem.
func AppendJob(dst []byte, j kv.Job, next func([]byte) []byte) []byte {
	f := jobForm{JobName: NewJobName(j), Fence: j.Fence, Attempt: j.Attempt, ContentType: j.ContentType}
	f.Claim, f.ClaimBase64 = split(j.Claim().Key)
	head, _ := Marshal(f) // strings and numbers always marshal
	head[len(head)-1] = ','
	return append(appendValue(append(dst, head...), j.Value, utf8.Valid(j.Value), next), '}')
}

// ParseJob parses the output of AppendJob, or a JobName.
func ParseJob(data []byte) (kv.Job, error) {
	var f struct {
		Claim
		Attempt     uint64 `json:"attempt"`
		ContentType string `json:"content_type"`
	}
	err := Unmarshal(data, &f)
	c, badClaim := f.Claim.Claim()
	queue, _, id := jobkey.Split(c.Key)
	job := kv.Job{Queue: queue, ID: id, Value: c.Value, Fence: c.Fence, Attempt: f.Attempt, ContentType: f.ContentType}
	return job, cmp.Or(err, badClaim)
}

func newEnqueueForm(op *kv.Op) *enqueueForm {
	f := &enqueueForm{ContentType: op.ContentType, TTL: TTL(op.TTL), Delay: Span(op.Delay)}
	f.Queue, f.QueueBase64 = split(op.Key)
	f.Value, f.ValueBase64 = splitOperand(op.Value)
	return f
}

func (f *enqueueForm) op() (op kv.Op, err error) {
	if f.Queue == nil && f.QueueBase64 == nil {
		return op, errors.New(`enqueue needs a queue, for example {"queue": "mail", "value": "hello"}`)
	}
	op = kv.Op{Kind: kv.OpEnqueue, ContentType: f.ContentType, TTL: time.Duration(f.TTL), Delay: time.Duration(f.Delay)}
	pair := pairForm{keyForm{f.Queue, f.QueueBase64}, f.Value, f.ValueBase64}
	op.Key, op.Value, err = pair.pair()
	return op, err
}
