package gate

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/kv"
)

const (
	// auditBytes bounds each field of a record about a call that may have had an effect. Other records cost their sender
	// nothing, so their fields have at most auditRejectedBytes.
	auditBytes         = 256 << 10
	auditRejectedBytes = 512
	auditMethodBytes   = 16
	// rationedRecords is how many records a second the audit log gets about calls without a valid token or beyond a limit.
	rationedRecords = 100
)

// record collects the audit record of a call.
type record struct {
	status  int
	failure *kv.Error
	// target is a name, or a key if isKey is set. The record has it unless Request.Target is set.
	target  string
	isKey   bool
	subject slog.Attr // of an administrative operation, besides its target
	step    string    // of a switch, which may go on after its call has failed
	txn     kv.Txn    // whose operations are listed
	listed  bool      // txn is set
	parts   int       // that were applied, each with a record of its own
	begun   bool      // the Session has begun an operation
	written bool
	waits   bool   // the operation takes its time on purpose, so the call is not slow
	sent    TopUse // the range that the response is from, with the bytes that Top has not counted yet

	access *[]kv.AccessChange // of a restore; a pointer, because each watch has a record too
}

// ListOps makes the audit record list the operations of t, or those that were executed once the Session has executed it. It is
// for a call whose Target doesn't name its keys.
func (c *Call) ListOps(t kv.Txn) { c.record.txn, c.record.listed = t, true }

// executed returns t without the branches that were not taken.
func executed(t *kv.Txn, res *kv.TxnResult) kv.Txn {
	ops, shared := t.Branch(res.Succeeded), true
	for i := range min(len(ops), len(res.Ops)) {
		if ops[i].Txn != nil && res.Ops[i].Txn != nil {
			if shared {
				ops, shared = slices.Clone(ops), false
			}
			ops[i].Txn = new(executed(ops[i].Txn, res.Ops[i].Txn))
		}
	}
	return kv.Txn{Then: ops}
}

// audit writes the record, once, if the call is a write, is Audited, or was rejected for its token or a limit.
func (c *Call) audit() {
	r := &c.record
	if r.written || c.g.cfg.Audit == nil {
		return
	}
	r.written = true
	var e kv.Error
	if r.failure != nil {
		e = *r.failure
	}
	limited := e.Code == kv.CodeOverloaded
	rejected := limited || e.Code == kv.CodeUnauthenticated || e.Code == kv.CodeForbidden
	if !rejected && (c.Route == NoRoute || !c.Write && !c.Audited) {
		return
	}
	var omitted slog.Attr
	if c.replica == nil || c.names == nil || limited { // no other limit keeps these from filling the disk
		if !c.g.ration.Allow() {
			c.g.omitted.Add(1)
			return
		}
		if n := c.g.omitted.Swap(0); n > 0 {
			omitted = slog.Int64("omitted", n)
		}
	}
	outcome := "failed"
	switch {
	case r.failure == nil:
		outcome = "done"
	case e.Outcome == kv.OutcomeUnknown:
		outcome = string(e.Outcome)
	case r.parts > 0:
		outcome = "partial"
	case rejected:
		outcome = "refused"
	case e.Outcome == kv.OutcomeNotApplied:
		outcome = string(e.Outcome)
	}
	if r.access != nil && (r.failure == nil || e.Outcome == kv.OutcomeUnknown) {
		c.auditAccess(outcome)
		return
	}
	c.writeRecord(outcome, c.Revision, omitted)
}

// writeRecord writes a line, and further ones if operations that may have been applied don't fit it. Operators rely on the
// names of its fields. slog leaves out attributes that are zero.
func (c *Call) writeRecord(outcome string, rev kv.Revision, extra slog.Attr) {
	r := &c.record
	most, subject := auditRejectedBytes, slog.Attr{}
	if c.replica != nil && (outcome == "done" || outcome == string(kv.OutcomeUnknown)) {
		most, subject = auditBytes, r.subject
	}
	target, query := r.target, ""
	if c.Target != nil {
		target, query = c.Target()
	} else if r.isKey {
		target = c.g.auditKey(target)
	}
	attrs := []slog.Attr{
		slog.String("request_id", c.ID), slog.String("address", Host(c.Remote)), slog.String("method", clip(c.Method, auditMethodBytes)),
		slog.String("route", c.Route), slog.String("target", clip(target, most)), slog.Int("status", r.status), slog.String("outcome", outcome),
		slog.Duration("took", time.Since(c.Start)),
	}
	if r.status == 0 && r.failure != nil { // the front end has reported no status
		attrs = append(attrs, slog.String("code", string(r.failure.Code)))
	}
	if c.Proxy != "" && c.Proxy != c.Remote {
		attrs = append(attrs, slog.String("proxy", Host(c.Proxy)))
	}
	if c.replica != nil {
		attrs = append(attrs, slog.String("token", c.ops.Caller()))
	}
	if query != "" {
		attrs = append(attrs, slog.String("query", clip(query, most)))
	}
	if r.step != "" {
		attrs = append(attrs, slog.String("step", r.step))
	}
	if rev != 0 {
		attrs = append(attrs, slog.Uint64("revision", uint64(rev)))
	}
	attrs = append(attrs, extra, subject)
	for ops := slices.DeleteFunc(slices.Collect(r.txn.Ops), func(o *kv.Op) bool { return o.Kind == kv.OpTxn }); ; {
		var listed, left slog.Attr
		list := c.g.auditOps(ops, most)
		if len(list) > 0 {
			listed = slog.Any("ops", list)
		}
		if ops = ops[len(list):]; len(ops) > 0 {
			left = slog.Int("more_ops", len(ops))
		}
		c.g.cfg.Audit.LogAttrs(context.Background(), slog.LevelInfo, "audit", append(attrs, listed, left)...)
		if len(ops) == 0 || most == auditRejectedBytes {
			return
		}
	}
}

// auditOps lists the first of ops with their keys, until the list has most bytes.
func (g *Gate) auditOps(ops []*kv.Op, most int) (list []string) {
	for size := 0; len(list) < len(ops) && size < most; {
		o := ops[len(list)]
		text := o.Kind.String() + " " + g.auditKey(o.Key)
		if o.Key == "" {
			text += g.auditKey(o.Range.Start) + " " + g.auditKey(o.Range.End)
		}
		if o.Lease != 0 {
			text += " lease " + o.Lease.String()
		}
		list = append(list, clip(text, most))
		size += len(text)
	}
	return list
}

// auditKey returns the hash of a key, or the key with percent-escapes.
func (g *Gate) auditKey(key string) string { return EscapeKey(g.Conceal(key)) }

// EscapeKey returns a key as the audit log spells it: with the percent-escapes of a path, and with its slashes.
func EscapeKey(key string) string { return strings.ReplaceAll(url.PathEscape(key), "%2F", "/") }

// Conceal returns the hash of a key, or of a part of one, if the audit log must not show keys. Otherwise it returns key.
func (g *Gate) Conceal(key string) string {
	if !g.cfg.HashAuditKeys || key == "" {
		return key
	}
	return fmt.Sprintf("sha256-%x", sha256.Sum256([]byte(key)))
}

// clip returns at most n bytes of s, and a mark if s is longer.
func clip(s string, n int) string {
	if len(s) > n {
		return s[:n] + "…"
	}
	return s
}
