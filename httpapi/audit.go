package httpapi

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/settkv/sett/kv"
)

const (
	// auditBytes bounds each field of a line about a request that may have had an effect. Other lines cost their sender
	// nothing, so their fields have at most auditRefusedBytes.
	auditBytes        = 256 << 10
	auditRefusedBytes = 512
	auditMethodBytes  = 16
)

// auditNotes has the facts for the audit log that only handlers know.
type auditNotes struct {
	ops     [2][]kv.Op // of a transaction: the branch that was taken, or both
	parts   int        // that were applied, each with a line of its own
	subject slog.Attr  // of an administrative request, if its path doesn't name it
}

// audit writes one line about each write, each refusal, each backup, and each request about tokens and policies. It runs
// before the answer is sent, because a client could delay that.
func (x *exchange) audit(status int) {
	if x.s.cfg.Audit == nil {
		return
	}
	limited := status == http.StatusTooManyRequests
	refused := status == http.StatusUnauthorized || status == http.StatusForbidden || limited
	if !refused && (x.route == "none" || !x.write && x.route != "snapshot" && !strings.HasPrefix(x.r.URL.Path, "/v1/auth/")) {
		return
	}
	var more slog.Attr
	if x.session == nil || x.callers == nil || limited { // no other limit keeps these from filling the disk
		omitted, ok := x.s.rationed.admit()
		if !ok {
			return
		}
		if omitted > 0 {
			more = slog.Int("omitted", omitted)
		}
	}
	outcome := "failed"
	switch {
	case status < http.StatusMultipleChoices:
		outcome = "done"
	case x.outcome == kv.OutcomeUnknown:
		outcome = string(x.outcome)
	case x.notes.parts > 0:
		outcome = "partial"
	case refused:
		outcome = "refused"
	case x.outcome == kv.OutcomeNotApplied, status == http.StatusTemporaryRedirect:
		outcome = string(kv.OutcomeNotApplied)
	}
	var revision slog.Attr
	if x.revisionKnown {
		revision = slog.Uint64("revision", uint64(x.revision))
	}
	x.auditLine(status, outcome, revision, more)
}

// auditPart writes a line about a part of a bulk load or of a delete in pages as soon as it is applied. The request may go on
// for hours, and may end with a refusal.
func (x *exchange) auditPart(rev kv.Revision) {
	x.notes.parts++
	if x.s.cfg.Audit != nil {
		x.auditLine(http.StatusOK, "done", slog.Uint64("revision", uint64(rev)), slog.Int("part", x.notes.parts))
	}
	x.notes.ops = [2][]kv.Op{}
}

// auditLine writes a line, and further ones if operations that may have been applied don't fit it.
// Operators rely on the names of its fields. slog leaves out attributes that are zero.
func (x *exchange) auditLine(status int, outcome string, more ...slog.Attr) {
	most := auditRefusedBytes
	if x.session != nil && (outcome == "done" || x.outcome == kv.OutcomeUnknown) {
		most = auditBytes
		more = append(more, x.notes.subject)
	}
	target, query := x.auditTarget()
	attrs := []slog.Attr{
		slog.String("request_id", x.id), slog.String("address", hostOf(x.r.RemoteAddr)), slog.String("method", clip(x.r.Method, auditMethodBytes)),
		slog.String("route", x.route), slog.String("target", clip(target, most)), slog.Int("status", status), slog.String("outcome", outcome),
		slog.Duration("took", time.Since(x.start)),
	}
	if x.session != nil {
		attrs = append(attrs, slog.String("token", x.session.Caller()))
	}
	if query != "" {
		attrs = append(attrs, slog.String("query", clip(query, most)))
	}
	attrs = append(attrs, more...)
	for rest := x.notes.ops; ; {
		var listed, left slog.Attr
		if list := x.auditOps(&rest, most); len(list) > 0 {
			listed = slog.Any("ops", list)
		}
		n := len(rest[0]) + len(rest[1])
		if n > 0 {
			left = slog.Int("more_ops", n)
		}
		x.s.cfg.Audit.LogAttrs(context.Background(), slog.LevelInfo, "audit", append(attrs, listed, left)...)
		if n == 0 || most == auditRefusedBytes {
			return
		}
	}
}

// auditOps takes operations from the front of ops and lists them with their keys, until the list has most bytes.
func (x *exchange) auditOps(ops *[2][]kv.Op, most int) (list []string) {
	size := 0
	for i := range ops {
		for ; len(ops[i]) > 0 && size < most; ops[i] = ops[i][1:] {
			o := &ops[i][0]
			text := o.Kind.String() + " " + x.auditKey(o.Key)
			if o.Key == "" {
				text += x.auditKey(o.Range.Start) + " " + x.auditKey(o.Range.End)
			}
			list = append(list, clip(text, most))
			size += len(text)
		}
	}
	return list
}

// auditKey returns the hash of a key, or the key as in a path.
func (x *exchange) auditKey(key string) string {
	if x.s.cfg.HashAuditKeys && key != "" {
		return hashedKey(key)
	}
	return strings.ReplaceAll(url.PathEscape(key), "%2F", "/")
}

// clip returns at most n bytes of s, and a mark if s is longer.
func clip(s string, n int) string {
	if len(s) > n {
		return s[:n] + "…"
	}
	return s
}

// rationedLines is how many lines a second the audit log gets about requests without a valid token or beyond a limit.
const rationedLines = 100

// ration bounds these lines.
type ration struct {
	mu      sync.Mutex
	lines   bucket
	omitted int // since the last line
}

// admit reports whether there may be a line now, and how many were omitted before it.
func (s *ration) admit() (omitted int, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lines.wait(time.Now(), rationedLines) > 0 {
		s.omitted++
		return 0, false
	}
	s.lines.left--
	omitted, s.omitted = s.omitted, 0
	return omitted, true
}

// auditTarget returns the path and the query for the audit log. The query has only parameters that the route knows: others
// could be anything, a token for example.
func (x *exchange) auditTarget() (target, query string) {
	if x.route == "none" { // the path could be anything, too
		return "", ""
	}
	target = x.r.URL.EscapedPath()
	p := x.params
	if raw := x.r.URL.RawQuery; p == nil && len(raw) <= maxInstanceBytes { // the request was refused before its query was parsed
		p, _ = parseParams(raw, x.allowed)
	}
	hash := x.s.cfg.HashAuditKeys
	if hash && x.route == routeKey {
		key, _ := pathKey(target) // the HTTP library refuses malformed paths
		target = keyPrefix + hashedKey(key)
	}
	values := url.Values{}
	for name, v := range p {
		if hash && slices.Contains([]string{"key", "prefix", "start", "end", "after"}, name) && v != "" {
			v = hashedKey(v)
		}
		values.Set(name, v)
	}
	return target, values.Encode()
}

// hashedKey returns the form of a key, or of a part of one, for those who must not see it. Equal keys have equal forms.
func hashedKey(key string) string {
	return fmt.Sprintf("sha256-%x", sha256.Sum256([]byte(key)))
}
