package cli

import (
	"errors"
	"fmt"
	"testing"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// The wording of a node or of the Go client may change, so only the fields count.
func TestErrorsAreWordedByTheirHints(t *testing.T) {
	t.Parallel()
	failure := func() *kv.Error { return kv.Errorf(kv.CodeConflict, "no, because of SOME WORDS") }
	unknown := failure()
	unknown.Param = "min_revision"
	for want, e := range map[string]*kv.Error{
		"no, because of SOME WORDS; wait a moment before you retry": failure().Advise(kv.HintRetryLater, "OTHER WORDS"),
		"no, because of --max-staleness":                            failure().MarkParam("max_staleness", "SOME WORDS"),
		"no, because of SOME WORDS; of a newer node":                failure().Advise("new-hint", "of a newer node"),
		unknownFlag("min_revision"):                                 unknown.Mark(kv.HintUnknownParam, unknown.Msg),
	} {
		if got := Line(wire.NewProblem(e).Err()); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestErrorLineKeepsTheContext(t *testing.T) {
	t.Parallel()
	err := fmt.Errorf("back up node n2: %w; then this", &kv.Error{Code: kv.CodeTimeout, Msg: "too slow", Err: errors.New("internal")})
	if got := Line(err); got != "back up node n2: too slow; then this" {
		t.Error(got)
	}
}

func TestErrorLineDependsOnFieldsOnly(t *testing.T) {
	t.Parallel()
	for want, e := range map[string]*kv.Error{
		`bad key "loaded"; lines loaded before it: 4`: {Msg: `bad key "loaded"`, Line: 5, Applied: 4},
		"no revision (the key's revision is 0)":       {Code: kv.CodePreconditionFailed, Msg: "no revision"},
		"no":                                          {Code: kv.CodePreconditionFailed, Msg: "no", CurrentRevision: 5},
	} {
		if got := Line(e); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
