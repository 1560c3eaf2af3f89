package advice

import (
	"regexp"
	"strings"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// oldAdvice replaces the advice in the messages of released versions, which send no hints. Its texts never change.
var oldAdvice = strings.NewReplacer(
	wire.AdviceToken, hintWords[kv.HintToken],
	wire.AdviceRetryAfter, hintWords[kv.HintRetryLater],
	wire.AdviceReadiness, hintWords[kv.HintReadiness],
	wire.AdviceSameKey, hintWords[kv.HintSameKey],
	wire.AdviceTimeout, hintWords[kv.HintTimeout],
	wire.AdvicePages, hintWords[kv.HintPages],
	wire.NoSuchResource, hintWords[kv.HintUnknownRoute],
	"bring the others back first, or use force", hintWords[kv.HintForce],
	"max_key_bytes, max_value_bytes, max_request_bytes", hintWords[kv.HintLimits],
	"in pages, atomic=0)", "in pages, with --paged)",
	"a longer timeout parameter", "a longer --timeout",
	"more than the maximum staleness", "more than --max-staleness",
)

var (
	oldBadParam     = regexp.MustCompile(`^query parameter ([a-z_]+):|^((?:raft|http)_addr) `)
	oldUnknownParam = regexp.MustCompile(`^query parameter "([a-z_]+)" is not known here;.*`)
)

// oldInOwnTerms rewrites a message without a hint for the user of the command line.
func oldInOwnTerms(msg string) string {
	if m := oldUnknownParam.FindStringSubmatch(msg); m != nil {
		return unknownFlag(m[1])
	}
	if m := oldBadParam.FindStringSubmatch(msg); m != nil {
		msg = flagOf(m[1]+m[2]) + msg[len(m[0])-1:]
	}
	return oldAdvice.Replace(msg)
}
