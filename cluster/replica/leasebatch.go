package replica

import (
	"context"
	"time"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	// leaseBatch is the largest number of questions about leases that share a request to the leader.
	leaseBatch = 1000
	// leaseAnswerBytes is about the size of the answer to one question.
	leaseAnswerBytes = 64
	// busyBatch is the size of a batch from which the next one waits for leasePause. A round costs the leader as much
	// as hundreds of renewals.
	busyBatch  = 4
	leasePause = 2 * time.Millisecond
)

// leaseCall is a question that waits for a batch.
type leaseCall struct {
	question fsm.LeaseQuestion
	answer   chan fsm.LeaseAnswer // buffered
}

// joinLeaseBatch sends q to the leader with the next batch.
func (r *Replica) joinLeaseBatch(ctx context.Context, q fsm.LeaseQuestion) fsm.LeaseAnswer {
	c := leaseCall{q, make(chan fsm.LeaseAnswer, 1)}
	for calls := r.leaseCalls; ; calls = nil {
		select {
		case calls <- c:
		case a := <-c.answer:
			return a
		case <-ctx.Done():
			return fsm.LeaseAnswer{Err: &kv.Error{Code: kv.CodeTimeout, Msg: "the leader has not confirmed the lease in time; retry", Err: ctx.Err()}}
		}
	}
}

// sendLeaseBatches sends the waiting questions to the leader, one batch at a time.
func (r *Replica) sendLeaseBatches() {
	for {
		var calls []leaseCall
		select {
		case c := <-r.leaseCalls:
			calls = append(calls, c)
		case <-r.life.Done():
			return
		}
		for range min(len(r.leaseCalls), leaseBatch-1) {
			calls = append(calls, <-r.leaseCalls)
		}
		questions := make([]fsm.LeaseQuestion, len(calls))
		for i, c := range calls {
			questions[i] = c.question
		}
		answers, err := r.askLeases(r.life, questions)
		for i, c := range calls {
			if err != nil {
				c.answer <- fsm.LeaseAnswer{Err: err}
			} else {
				c.answer <- answers[i]
			}
		}
		if len(calls) >= busyBatch && len(r.leaseCalls) < leaseBatch {
			wait.For(r.life, leasePause)
		}
	}
}

// askLeases makes one attempt to get the leader's answers. Its error is always retryable.
func (r *Replica) askLeases(ctx context.Context, questions []fsm.LeaseQuestion) (answers []fsm.LeaseAnswer, err error) {
	leader, ok := r.Leader()
	if !ok {
		return nil, r.errNoLeader()
	}
	ctx, cancel := context.WithTimeout(ctx, indexTimeout)
	defer cancel()
	err = r.whileLeads(ctx, leader, func(ctx context.Context) error {
		body, size := fsm.EncodeLeaseQuestions(questions), int64(len(questions))*leaseAnswerBytes
		result, err := r.askLeader(ctx, leader, leaderRequest{kind: askLeases, body: body, answerBytes: size})
		if err == nil {
			answers, err = fsm.DecodeLeaseAnswers(result, questions)
		}
		return err
	})
	if err != nil {
		e := retryLater(kv.CodeNoLeader, "no leader has confirmed the lease; try again")
		e.Err = err
		return nil, e
	}
	return answers, nil
}

// answerLeases executes a request about leases, if this node leads.
func (r *Replica) answerLeases(ctx context.Context, request []byte) ([]byte, error) {
	if err := r.confirmLead(ctx); err != nil {
		return nil, err
	}
	return r.fsm.AnswerLeases(request)
}

// confirmLead waits until a quorum has confirmed that this node led after the call began, and it has applied all entries
// that were committed then.
func (r *Replica) confirmLead(ctx context.Context) error {
	index, err := r.consensus.ReadIndex(ctx)
	if err != nil {
		return err
	}
	return r.waitApplied(ctx, index)
}
