package fsm

import (
	"time"

	"github.com/settkv/sett/internal/state/codec"
	"github.com/settkv/sett/internal/state/leasetimer"
	"github.com/settkv/sett/kv"
)

// LeaseQuestion asks the leader about a lease, or to renew it.
type LeaseQuestion struct {
	ID     kv.LeaseID
	Permit Permit
	Renew  bool
}

// LeaseAnswer is the leader's response to a LeaseQuestion.
type LeaseAnswer struct {
	// Lease has no Keys.
	Lease    kv.Lease
	Revision kv.Revision
	// Logged is set if the renewal must go through the log. The lease is not renewed yet; the caller must propose the
	// command of EncodeRenew.
	Logged bool
	Err    error
}

// EncodeLeaseQuestions encodes a request for AnswerLeases.
func EncodeLeaseQuestions(questions []LeaseQuestion) []byte {
	var e codec.Encoder
	for _, q := range questions {
		e.Lease(q.ID)
		e.Bool(q.Renew)
		e.Text(string(q.Permit))
	}
	return e.Buf
}

// AnswerLeases executes a request of EncodeLeaseQuestions, and writes nothing. This node must have applied a read index that
// it took as leader after the request had arrived.
func (f *FSM) AnswerLeases(request []byte) ([]byte, error) {
	d, e := codec.Decoder{Buf: request}, codec.Encoder{}
	err := f.timer.Serve(func(now uint64, ask leasetimer.Asker) error {
		p := f.pub.Load()
		e.Uvarint(uint64(p.Rev))
		for len(d.Buf) > 0 {
			id, renew, c := d.Lease(), d.Bool(), caller{Access{p.access}, Permit(d.Text())}
			if d.Err != nil {
				return kv.NotApplied(kv.CodeInvalidArgument, "another node sent a malformed request about leases")
			}
			if c.access.CheckPermit(c.permit, codec.TimeOf(now)) != nil {
				e.Byte(leasetimer.Denied)
				continue
			}
			state, l, err := ask(id, renew, c.owns)
			if err != nil {
				return err
			}
			e.Byte(state)
			if state <= leasetimer.Logged {
				e.Uvarint(uint64(l.TTL.Milliseconds()), uint64(l.Remaining.Milliseconds()), l.KeyCount)
				e.Text(l.Owner)
			}
		}
		return nil
	})
	return e.Buf, err
}

// DecodeLeaseAnswers decodes the response of AnswerLeases to questions. An error with the code not-ready means that the
// question must be asked again.
func DecodeLeaseAnswers(response []byte, questions []LeaseQuestion) ([]LeaseAnswer, error) {
	d := codec.Decoder{Buf: response}
	rev, answers := d.Revision(), make([]LeaseAnswer, len(questions))
	for i, q := range questions {
		a := &answers[i]
		a.Revision = rev
		switch state := d.Byte(); state {
		case leasetimer.Lives, leasetimer.Logged:
			a.Logged = state == leasetimer.Logged
			a.Lease = kv.Lease{
				ID: q.ID, TTL: time.Duration(d.Uvarint()) * time.Millisecond, Remaining: time.Duration(d.Uvarint()) * time.Millisecond,
				KeyCount: d.Uvarint(), Owner: d.Text(),
			}
		case leasetimer.Absent:
			a.Err = kv.NoLease(q.ID)
		case leasetimer.Foreign:
			a.Err = ForeignLease(q.ID)
		case leasetimer.Final:
			a.Err = errFinalLease(q.ID)
		case leasetimer.Ending:
			a.Err = kv.NotApplied(kv.CodeNotReady, "the time of the lease %s has run out, and its end is not committed yet; try again", q.ID)
		case leasetimer.Denied:
			a.Err = errPermit()
		default:
			d.Fail()
		}
	}
	return answers, d.End()
}
