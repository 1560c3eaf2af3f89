package httpapi

import (
	"strconv"
	"strings"

	"github.com/settkv/sett/httpapi/gate"
)

// prefers reports whether the lines of a header that lists alternatives select other instead of usual. The higher weight
// wins, and other wins a tie if it is listed by name. A wildcard selects other only if the header gives usual a lower weight.
// So a header that matches neither gets the usual form, which RFC 9110 allows instead of 406.
func prefers(lines []string, other, usual string) bool {
	if len(lines) == 0 {
		return false
	}
	o, u := weigh(lines, other), weigh(lines, usual)
	if o.match == byName {
		return o.q > 0 && o.q >= u.q
	}
	return u.match != unmatched && o.q > u.q
}

// specificity says how an element of the header matches an alternative. The most specific element decides its weight.
type specificity int

const (
	unmatched specificity = iota
	byWildcard
	byMainType
	byName
)

// weight is the preference of a client for an alternative, from 0 to 1.
type weight struct {
	q     float64
	match specificity
}

// weigh returns the weight of a media type or a coding. Parameters other than q don't count.
func weigh(lines []string, alternative string) (w weight) {
	alternative, _, _ = strings.Cut(alternative, ";")
	alternative = strings.TrimSpace(alternative)
	mainType, _, _ := strings.Cut(alternative, "/")
	for element := range gate.Backward(lines, ',') {
		name, args, _ := strings.Cut(element, ";")
		name = strings.TrimSpace(name)
		var match specificity
		switch group, isGroup := strings.CutSuffix(name, "/*"); {
		case strings.EqualFold(name, alternative):
			match = byName
		case group == "*":
			match = byWildcard
		case isGroup && strings.EqualFold(group, mainType):
			match = byMainType
		default:
			continue
		}
		if q := quality(args); match > w.match || match == w.match && q > w.q {
			w = weight{q, match}
		}
	}
	return w
}

// quality returns the parameter q of an element. It is 1 if it is missing or malformed.
func quality(args string) float64 {
	if q, err := strconv.ParseFloat(gate.HeaderParam(args, "q"), 64); err == nil && q >= 0 && q < 1 {
		return q
	}
	return 1
}
