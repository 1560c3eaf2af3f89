package httpapi

import (
	"cmp"
	"net/http"
	"regexp"
	"strconv"
	"strings"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

func etag(r kv.Revision) string { return `"` + strconv.FormatUint(uint64(r), 10) + `"` }

// match is a parsed If-Match header: any key that exists, or one revision.
type match struct {
	present  bool
	any      bool
	revision kv.Revision
}

// holds reports whether a key at mod revision r meets m. r is 0 for an absent key.
func (m match) holds(r kv.Revision) bool {
	return !m.present || r != 0 && (m.any || m.revision == r)
}

// conds returns m as conditions of a transaction.
func (m match) conds(key string) []kv.Cond {
	exists := kv.Cond{Key: key, Target: kv.CondExists, Op: kv.CmpEqual, Number: 1}
	at := kv.Cond{Key: key, Target: kv.CondModRevision, Op: kv.CmpEqual, Number: uint64(m.revision)}
	switch {
	case !m.present:
		return nil
	case m.any:
		return []kv.Cond{exists}
	case m.revision == 0:
		// An absent key compares as mod revision 0. Without the condition exists, If-Match: "0" would create a key.
		return []kv.Cond{exists, at}
	}
	return []kv.Cond{at}
}

// parseIfMatch parses the If-Match header. It rejects a list, because a conditional write must name the one revision that
// it replaces. Against RFC 9110, a weak tag matches: it names the same revision, and a client behind nginx's gzip has no other.
func parseIfMatch(h http.Header) (match, error) {
	v, ok, err := singleHeader(h, "If-Match")
	if err != nil || !ok {
		return match{}, err
	}
	if v == "*" {
		return match{present: true, any: true}, nil
	}
	r, ok := wire.ParseETag(v)
	if !ok {
		return match{}, kv.Errorf(kv.CodeInvalidArgument, `If-Match takes * or one revision in quotes, as ETag shows it, for example If-Match: "42"; a list is not taken`)
	}
	return match{present: true, revision: r}, nil
}

// preconditions returns the conditions of a write of key. Only a PUT takes If-None-Match, and only *.
func (x *exchange) preconditions(key string) ([]kv.Cond, error) {
	ifMatch, err := parseIfMatch(x.r.Header)
	if err != nil || x.r.Method != http.MethodPut {
		return ifMatch.conds(key), cmp.Or(err, x.rejectHeaders("If-None-Match"))
	}
	v, ok, err := singleHeader(x.r.Header, "If-None-Match")
	if err != nil || !ok {
		return ifMatch.conds(key), err
	}
	if v != "*" {
		return nil, kv.Errorf(kv.CodeInvalidArgument, "If-None-Match of a PUT takes * only (create, never replace); to replace a known revision use If-Match")
	}
	return append(ifMatch.conds(key), kv.Cond{Key: key, Target: kv.CondExists, Op: kv.CmpEqual, Number: 0}), nil
}

func singleHeader(h http.Header, name string) (string, bool, error) {
	v := h.Values(name)
	switch len(v) {
	case 0:
		return "", false, nil
	case 1:
		return strings.Trim(v[0], " \t"), true, nil
	}
	return "", false, kv.Errorf(kv.CodeInvalidArgument, "header %s is given twice", name)
}

// listedTag matches the first tag of a list, and the separator after it.
var listedTag = regexp.MustCompile(`^(W/)?"[^"]*"[ \t]*(,[, \t]*|$)`)

// noneMatch evaluates the If-None-Match header of a read: a list of tags, compared weakly, or *. It reports whether the
// response is 304. A tag that is not a revision matches nothing.
func noneMatch(h http.Header, r kv.Revision) (notModified bool, err error) {
	for _, line := range h.Values("If-None-Match") {
		rest := strings.Trim(line, " \t")
		if rest == "*" {
			return true, nil
		}
		for rest != "" {
			tag := listedTag.FindString(rest)
			if tag == "" {
				return false, kv.Errorf(kv.CodeInvalidArgument, `If-None-Match takes * or a list of tags in quotes, `+
					`as ETag shows them, for example If-None-Match: "42"`)
			}
			if rev, ok := wire.ParseETag(strings.TrimRight(tag, ", \t")); ok && rev == r {
				notModified = true
			}
			rest = rest[len(tag):]
		}
	}
	return notModified, nil
}

// byteRange is the part of a value that a Range header asks for.
type byteRange struct{ from, to int } // to is exclusive

// parseRange parses the Range header for a value of size bytes. ok is false if the response is the whole value, because the
// header is missing, malformed, has another unit than bytes or names several ranges. RFC 9110 allows a server to ignore
// such a header.
func parseRange(h http.Header, size int) (r byteRange, ok bool, err error) {
	const digits = "0123456789"
	v := h.Values("Range")
	if len(v) != 1 {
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

// wantsRange reports whether the Range header applies: there is no If-Range header, or it has the tag of revision r. A tag that
// a proxy has changed doesn't count, because the client's other parts may be compressed.
func wantsRange(h http.Header, r kv.Revision) bool {
	v := h.Get("If-Range")
	return v == "" || v == etag(r)
}
