package httpapi

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/wire"
)

// params are the decoded query parameters of a request. They are sorted by name. Each occurs at most once, except the prefixes
// and patterns that select keys.
type params []param

type param struct{ name, value string }

// parseParams parses a query strictly: it rejects unknown parameters, duplicate parameters and malformed escapes. A + is a
// space, and ; is an ordinary byte. The result reuses the memory of p.
func parseParams(p params, raw string, allowed []string) (params, error) {
	p = p[:0]
	for piece := range strings.SplitSeq(raw, "&") {
		if piece == "" {
			continue
		}
		name, value, assigned := strings.Cut(piece, "=")
		name, err := url.QueryUnescape(name)
		if err == nil {
			value, err = url.QueryUnescape(value)
		}
		if err != nil {
			return nil, kv.Errorf(kv.CodeInvalidArgument, "the query has a malformed percent-escape; write a literal %% as %%25")
		}
		if !slices.Contains(allowed, name) {
			return nil, errUnknownParam(name, allowed)
		}
		if repeats := name == "match" || name == "prefix" && slices.Contains(allowed, "match"); !repeats && p.has(name) {
			return nil, kv.Errorf(kv.CodeInvalidArgument, "query parameter %s is given twice", quote(name))
		}
		if assigned && value == "" && slices.Contains(consentParams, name) {
			return nil, badParam(name, "it is empty (is a variable unset?); write %s=true, or leave it out", name)
		}
		if name == "after" && value == "" { // a loop has no cursor for its first page
			continue
		}
		if name == "op" || name == "consistency" { // their values are words
			value = input.Word(value)
		}
		p = append(p, param{name, value})
	}
	slices.SortStableFunc(p, func(a, b param) int { return strings.Compare(a.name, b.name) })
	return p, nil
}

func errUnknownParam(name string, allowed []string) error {
	const maxNameBytes = 64
	e := kv.Errorf(kv.CodeInvalidArgument, "query parameter %s is not known here; this request takes: %s", quote(name), strings.Join(allowed, ", "))
	e.Param = strings.ToValidUTF8(name[:min(len(name), maxNameBytes)], "")
	return e.Mark(kv.HintUnknownParam, e.Msg)
}

// quote formats a client's bytes for a message.
func quote(s string) string { return wire.Quote(s) }

func badParam(name, format string, args ...any) error {
	subject := "query parameter " + name
	return kv.Errorf(kv.CodeInvalidArgument, "%s: %s", subject, fmt.Sprintf(format, args...)).MarkParam(name, subject)
}

func (p params) lookup(name string) (value string, ok bool) {
	for i := range p {
		if p[i].name == name {
			return p[i].value, true
		}
	}
	return "", false
}

// get returns the value of a parameter, or "" if it is missing.
func (p params) get(name string) string {
	v, _ := p.lookup(name)
	return v
}

// all returns the values of a parameter that may be repeated.
func (p params) all(name string) (values []string) {
	for _, q := range p {
		if q.name == name {
			values = append(values, q.value)
		}
	}
	return values
}

func (p params) has(name string) bool {
	_, ok := p.lookup(name)
	return ok
}

// flag reports whether a boolean parameter is on. It must be one of flagParams.
func (p params) flag(name string) bool {
	v, ok := p.lookup(name)
	if v == "" {
		return ok
	}
	on, _ := input.Bool(v)
	return on
}

// flagParams are the boolean parameters of all routes.
var flagParams = []string{
	"timing", "redirect", "numbered", "previous", "reverse", "keys_only", "count_only", "all", "atomic",
	"keys", "force", "health", "keep_revisions", "verbose", "raw", "attributed", "overwrite", "strict", "initial",
	"writable", "active", "quorum", "dead", "partial",
}

// consentParams are the boolean parameters that lift a guard. An unset variable must not turn them on.
var consentParams = []string{"all", "force", "overwrite", "partial"}

// checkFlags verifies the values of the boolean parameters.
func (p params) checkFlags() error {
	for _, name := range flagParams {
		if v := p.get(name); v != "" {
			if _, err := input.Bool(v); err != nil {
				return badParam(name, "%s is neither true nor false", quote(v))
			}
		}
	}
	return nil
}

// revision parses a revision, and returns 0 if the parameter is missing. If ifZero is not empty, it is the complaint
// about the value 0.
func (p params) revision(name, ifZero string) (kv.Revision, error) {
	if !p.has(name) {
		return 0, nil
	}
	n, err := input.Revision(p.get(name))
	switch {
	case err != nil:
		return 0, badParam(name, "%s is not a revision (a decimal number)", quote(p.get(name)))
	case n == 0 && ifZero != "":
		return 0, badParam(name, "%s", ifZero)
	}
	return kv.Revision(n), nil
}

// duration parses "1m30s", "7d" or a number of seconds. The result must be between low and high, inclusive. It is
// otherwise if the parameter is missing.
func (p params) duration(name string, low, high, otherwise time.Duration) (time.Duration, error) {
	v, ok := p.lookup(name)
	if !ok {
		return otherwise, nil
	}
	d, err := input.Duration(v)
	if err != nil && !errors.Is(err, input.ErrRange) {
		return 0, badParam(name, "%s: %v", quote(v), err)
	}
	if err != nil || d < low || d > high {
		return 0, badParam(name, "%s is not between %s and %s", quote(v), kv.FormatDuration(low), kv.FormatDuration(high))
	}
	return d, nil
}

// number parses a number between low and high, inclusive. It returns otherwise if the parameter is missing.
func (p params) number(name string, low, high, otherwise int) (int, error) {
	if !p.has(name) {
		return otherwise, nil
	}
	n, err := input.Int(p.get(name))
	if err != nil || n < int64(low) || n > int64(high) {
		return 0, badParam(name, "%s is not a number from %d to %d", quote(p.get(name)), low, high)
	}
	return int(n), nil
}

// ttl parses the ttl parameter. It returns 0 if there is none, or if it is "never". A touch can't remove a TTL.
func (p params) ttl() (time.Duration, error) {
	if !p.has("ttl") || input.Off(p.get("ttl")) && p.get("op") != "touch" {
		return 0, nil
	}
	d, err := wire.ParseTTL(p.get("ttl"))
	if err != nil {
		return 0, badParam("ttl", "%v", err)
	}
	return d, nil
}

// readParams returns the names of the parameters that exchange.readOptions parses.
func readParams() []string {
	return []string{"consistency", "max_staleness", "min_revision", "revision", "at"}
}

// readOptions parses the options that every read takes.
func (p params) readOptions() (o kv.ReadOptions, err error) {
	level, ok := kv.ParseConsistency(p.get("consistency"))
	if !ok || (p.has("consistency") && p.get("consistency") == "") {
		return o, badParam("consistency", "%s is unknown; use linearizable, leader or stale", quote(p.get("consistency")))
	}
	if p.has("max_staleness") && level != kv.Stale {
		return o, badParam("max_staleness", "it goes with consistency=stale; the other levels are never stale")
	}
	rev, badRev := p.revision("revision", "revisions begin at 1")
	minRev, badMinRev := p.revision("min_revision", "")
	staleness, badStaleness := p.duration("max_staleness", time.Millisecond, kv.MaxTTL, 0)
	o = kv.ReadOptions{Consistency: level, Revision: rev, MinRevision: minRev, MaxStaleness: staleness}
	return o, cmp.Or(badRev, badMinRev, badStaleness)
}

// reject returns an error with the complaint why if p has one of the parameters.
func (p params) reject(why string, names ...string) error {
	if i := slices.IndexFunc(names, p.has); i >= 0 {
		return badParam(names[i], "%s", why)
	}
	return nil
}

// pathID returns the element of the path after prefix, percent-decoded.
func (x *exchange) pathID(prefix string) string {
	id, _, _ := strings.Cut(strings.TrimPrefix(x.call.Path, prefix), "/")
	return unescape(id)
}

// namePaths has, for each route that names a key, lock, election or queue, the parts of the path around the name.
var namePaths = map[string]struct{ prefix, suffix string }{
	routeKey: {keyPrefix, ""}, "lock": {lockPrefix, ""}, "election": {electionPrefix, ""},
	"election_resign": {electionPrefix, resignSuffix}, "election_observe": {electionPrefix, observeSuffix},
	"queue": {queuePrefix, ""}, "queue_add": {queuePrefix, "/add"}, "queue_take": {queuePrefix, "/take"},
	"queue_finish": {queuePrefix, "/finish"}, "queue_release": {queuePrefix, "/release"},
	"queue_extend": {queuePrefix, "/extend"}, "queue_retry": {queuePrefix, "/retry"},
}

// pathName returns the name in the path of one of namePaths, percent-decoded once. It may contain slashes.
func (x *exchange) pathName() string {
	around := namePaths[x.call.Route]
	return unescape(strings.TrimSuffix(strings.TrimPrefix(x.call.Path, around.prefix), around.suffix))
}

// unescape decodes a part of the result of url.URL.EscapedPath, which has no malformed escapes.
func unescape(path string) string {
	s, _ := url.PathUnescape(path)
	return s
}
