package main

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

func TestErrorsNameFlagsInsteadOfHTTP(t *testing.T) {
	t.Parallel()
	http := regexp.MustCompile(`Authorization|Bearer|Retry-After|/readyz|Idempotency-Key|parameter|/v1/|\w=\w|header|_addr`)
	for msg, want := range map[string]string{
		"no; " + wire.AdviceToken:                                              "SETT_TOKEN",
		"no; " + wire.AdviceRetryAfter:                                         "wait",
		"no; " + wire.AdviceReadiness:                                          "sett status",
		"no; " + wire.AdviceSameKey:                                            "--idempotency-key",
		"no; " + wire.AdviceTimeout:                                            "--timeout",
		"no; " + wire.AdvicePages:                                              "--paged",
		wire.NoSuchResource:                                                    "older version",
		"query parameter max_staleness: it goes with consistency=stale":        "--max-staleness: it goes with --consistency stale",
		`query parameter "min_revision" is not known here; this request takes`: "does not support --min-revision",
		`raft_addr "x" is not HOST:PORT`:                                       `--raft-addr "x"`,
		"send it faster or give a longer timeout parameter":                    "a longer --timeout",
	} {
		if got := errorLine(kv.Errorf(kv.CodeConflict, "%s", msg)); !strings.Contains(got, want) || http.MatchString(got) {
			t.Errorf("%q becomes %q, want %q in it", msg, got, want)
		}
	}
}

func TestErrorLineKeepsTheContext(t *testing.T) {
	t.Parallel()
	err := fmt.Errorf("back up node n2: %w; then this", &kv.Error{Code: kv.CodeTimeout, Msg: "too slow", Err: errors.New("internal")})
	if got := errorLine(err); got != "back up node n2: too slow; then this" {
		t.Error(got)
	}
}
