package httpapi

import (
	"net/http"
	"regexp"
	"strconv"
	"strings"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

func etag(r kv.Revision) string { return `"` + strconv.FormatUint(uint64(r), 10) + `"` }

// rejectUnusedConditions rejects the conditions that the handler of a write does not evaluate, so that no write ignores
// one. A read of a resource without an ETag may ignore them: it changes nothing, and its full response is correct.
func (x *exchange) rejectUnusedConditions() error {
	if !x.call.Write {
		return nil
	}
	// Sett stores no modification times, and replaces whole values.
	if err := x.rejectHeaders("If-Unmodified-Since", "Content-Range"); err != nil {
		return err
	}
	route := x.call.Route
	if route == routeKey || route == routeKeyQuery && x.params.has("key") || route == "policy" || route == "quotas" {
		return nil
	}
	if err := x.rejectHeaders("If-Match", "If-None-Match"); err != nil {
		return kv.Errorf(kv.CodeInvalidArgument, "%s; only a single key and a change of a policy or a quota take it, "+
			`and a transaction has its conditions in "if"`, kv.AsError(err).Msg)
	}
	return nil
}

// parseIfMatch returns the If-Match header as conditions on key. It rejects a list, because a conditional write must
// name the one revision that it replaces. Against RFC 9110, a weak tag matches: it names the same revision, and a
// client behind nginx's gzip has no other.
func parseIfMatch(h http.Header, key string) ([]kv.Cond, error) {
	v, ok, err := singleHeader(h, "If-Match")
	if err != nil || !ok {
		return nil, err
	}
	exists := kv.Cond{Key: key, Target: kv.CondExists, Op: kv.CmpEqual, Number: 1}
	if v == "*" {
		return []kv.Cond{exists}, nil
	}
	r, ok := wire.ParseETag(v)
	if !ok {
		return nil, kv.Errorf(kv.CodeInvalidArgument, `If-Match takes * or one revision in quotes, as ETag shows it, `+
			`for example If-Match: "42"; a list is not taken`)
	}
	at := r.Unchanged(key)
	if r == 0 {
		// An absent key compares as mod revision 0. Without the condition exists, If-Match: "0" would create a key.
		return []kv.Cond{exists, at}, nil
	}
	return []kv.Cond{at}, nil
}

// preconditions returns the conditions of a write of key. If-None-Match takes only *.
func (x *exchange) preconditions(key string) ([]kv.Cond, error) {
	ifMatch, err := parseIfMatch(x.r.Header, key)
	if err != nil {
		return nil, err
	}
	v, ok, err := singleHeader(x.r.Header, "If-None-Match")
	if err != nil || !ok {
		return ifMatch, err
	}
	if v != "*" {
		return nil, kv.Errorf(kv.CodeInvalidArgument,
			"If-None-Match of a write takes * only (create, never replace); to replace a known revision use If-Match")
	}
	return append(ifMatch, kv.Cond{Key: key, Target: kv.CondExists, Op: kv.CmpEqual, Number: 0}), nil
}

func singleHeader(h http.Header, name string) (string, bool, error) {
	v := h.Values(name)
	if len(v) > 1 {
		return "", false, kv.Errorf(kv.CodeInvalidArgument, "header %s is given twice", name)
	}
	return strings.Trim(strings.Join(v, ""), " \t"), len(v) == 1, nil
}

// listedTag matches the first tag of a list, and the separator after it.
var listedTag = regexp.MustCompile(`^(W/)?"[^"]*"[ \t]*(,[, \t]*|$)`)

// listsTag reports whether the header name of a read is *, or a list with the tag of r. Tags are compared weakly. A tag
// that is not a number matches nothing.
func listsTag(h http.Header, name string, r kv.Revision) (listed bool, err error) {
	for _, line := range h.Values(name) {
		rest := strings.Trim(line, " \t")
		if rest == "*" {
			return true, nil
		}
		for rest != "" {
			tag := listedTag.FindString(rest)
			if tag == "" {
				return false, kv.Errorf(kv.CodeInvalidArgument, `%s takes * or a list of tags in quotes, `+
					`as ETag shows them, for example %[1]s: "42"`, name)
			}
			if rev, ok := wire.ParseETag(strings.TrimRight(tag, ", \t")); ok && rev == r {
				listed = true
			}
			rest = rest[len(tag):]
		}
	}
	return listed, nil
}

// failsIfMatch reports whether a read has an If-Match header that does not list the tag r. 0 means that there is no
// tag, which even * does not match.
func failsIfMatch(h http.Header, r kv.Revision) bool {
	listed, _ := listsTag(h, "If-Match", r) // a malformed list matches nothing
	return len(h.Values("If-Match")) > 0 && (!listed || r == 0)
}

// byteRange is the part of a value that a Range header asks for.
type byteRange struct{ from, to int } // to is exclusive

// parseRange parses the Range header for a value of size bytes at revision rev. ok is false if the response is the
// whole value, because the header is missing, malformed, has another unit than bytes or names several ranges. RFC 9110
// allows a server to ignore such a header. ok is also false if an If-Range header doesn't have the tag of rev. A tag
// that a proxy has changed doesn't count, because the client's other parts may be compressed.
func parseRange(h http.Header, size int, rev kv.Revision) (r byteRange, ok bool, err error) {
	const digits = "0123456789"
	v, tag := h.Values("Range"), h.Get("If-Range")
	if len(v) != 1 || tag != "" && tag != etag(rev) {
		return r, false, nil
	}
	unit, spec, _ := strings.Cut(v[0], "=")
	first, last, found := strings.Cut(strings.TrimSpace(spec), "-")
	numeric := found && first+last != "" && strings.Trim(first, digits) == "" && strings.Trim(last, digits) == ""
	if !numeric || !strings.EqualFold(strings.TrimSpace(unit), "bytes") {
		return r, false, nil
	}
	// Atoi returns the highest int for a number that doesn't fit, which is bigger than any value's size.
	from, _ := strconv.Atoi(first)
	to, _ := strconv.Atoi(last)
	switch {
	case first == "": // the last N bytes
		r = byteRange{max(0, size-to), size}
	case last == "":
		r = byteRange{from, size}
	case to < from:
		return r, false, nil
	default:
		r = byteRange{from, min(to, size-1) + 1}
	}
	if r.from >= size {
		return r, false, &rangeError{size}
	}
	return r, true, nil
}
