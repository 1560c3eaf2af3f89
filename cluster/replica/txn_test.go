package replica

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/cluster/consensus"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// lostProposal ends with an unknown outcome.
type lostProposal struct{ proposal }

func (lostProposal) Result(context.Context) (any, consensus.Timing, error) {
	return nil, consensus.Timing{}, kv.Unknown(nil, "x")
}

func TestStagedAttemptCountsAfterItsLeaderIsGone(t *testing.T) {
	for _, how := range []retryPolicy{atMostOnce, keyed} {
		synctest.Test(t, func(t *testing.T) {
			r, _, _ := newAsker("")
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			w := write{s: &Session{r: r}, trace: new(request.Trace), staged: lostProposal{}, leave: unclaimed}
			if _, err := w.execute(ctx, how); kv.AsError(err).Outcome != kv.OutcomeUnknown {
				t.Errorf("policy %d: %v", how, err)
			}
		})
	}
}
