package fsm

import (
	"errors"
	"testing"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/kv"
)

// The other nodes apply a committed entry even if the leader's store has failed. So the follower that forwarded the write must
// not report it as not applied.
func TestForwardedResultOfAFailedStoreHasAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	sent := Result{Err: kv.Unknown(errors.New("a corrupt block"), "the leader's data store failed")}
	got, err := command.DecodeResult(command.EncodeResult(&sent))
	if err != nil {
		t.Fatal(err)
	}
	if got.Err.Outcome != kv.OutcomeUnknown {
		t.Errorf("the outcome is %q, want %q", got.Err.Outcome, kv.OutcomeUnknown)
	}
}
