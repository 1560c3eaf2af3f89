package gate_test

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// as calls f with a session of the token, and ends the call.
func (r rig) as(token string, f func(gate.Session, *gate.Call)) {
	r.t.Helper()
	call := r.Begin(r.t.Context(), gate.Request{Token: token})
	defer call.End()
	call.Route, call.Timeout = "test", time.Minute
	s, err := call.Admit()
	if err != nil {
		r.t.Fatal(err)
	}
	f(s, call)
}

func nest(ops ...kv.Op) kv.Txn {
	return kv.Txn{Then: []kv.Op{{Kind: kv.OpTxn, Txn: &kv.Txn{Then: ops}}}}
}

func TestNestedOperationsGetTheRulesAndTheAudit(t *testing.T) {
	t.Parallel()
	var audit bytes.Buffer
	r, ctx := newRig(t, startNode(t), gate.Config{Audit: slog.New(slog.NewJSONHandler(&audit, nil))}), t.Context()
	for token, id := range map[string]kv.LeaseID{"app": 1, "admin": 2} {
		r.as(token, func(s gate.Session, _ *gate.Call) {
			if _, err := s.Grant(ctx, id, time.Hour, kv.Idempotency{}); err != nil {
				t.Fatal(err)
			}
		})
	}
	put := func(key string, id kv.LeaseID) kv.Op { return kv.Op{Kind: kv.OpPut, Key: key, Lease: id} }
	for _, c := range []struct {
		op   kv.Op
		want kv.Code
	}{
		{put("other", 0), kv.CodeForbidden},
		{put("app/k", 2), kv.CodeForbidden},
		{put("app/k", 3), kv.CodeNotFound},
		{put("app/"+strings.Repeat("k", 64), 0), kv.CodeTooLarge},
	} {
		r.as("app", func(s gate.Session, _ *gate.Call) {
			if _, err := s.Txn(ctx, nest(c.op)); codeOf(err) != c.want {
				t.Errorf("%+v: %v, want %s", c.op, err, c.want)
			}
		})
	}
	audit.Reset()
	tx := nest(put("app/taken", 1))
	tx.Then[0].Txn.Else = []kv.Op{put("app/skipped", 0)}
	r.as("app", func(s gate.Session, _ *gate.Call) {
		if _, err := s.Txn(ctx, tx); err != nil {
			t.Error(err)
		}
		res, err := s.View(ctx, nest(kv.Op{Kind: kv.OpRange, Range: kv.PrefixRange("app/"), Query: &kv.Query{Count: true}}), kv.ReadOptions{})
		if err != nil || res.Ops[0].Txn.Ops[0].Count != 1 || res.Ops[0].Txn.Ops[0].Items[0].Lease != 1 {
			t.Errorf("%+v: %v", res, err)
		}
	})
	if !strings.Contains(audit.String(), `"ops":["put app/taken lease 0000000000000001"]`) || len(tx.Then[0].Txn.Else) != 1 {
		t.Errorf("the audit log has %s", &audit)
	}
}

func TestCompactOnce(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	r := newRig(t, n, gate.Config{})
	for _, p := range []kv.Permission{kv.PermissionCompact, kv.PermissionMembers} {
		name := string(p)
		c := kv.AccessChange{SetPolicy: &kv.Policy{Name: name, Cluster: []kv.Permission{p}}, SetToken: &kv.Token{Name: name, Policy: name, Hash: kv.HashToken(name)}}
		if _, err := n.Replica().Own().ChangeAccess(t.Context(), c, kv.Idempotency{}, &request.Trace{}); err != nil {
			t.Fatal(err)
		}
		r.want(ok, "app", "put app/k v")
	}
	r.want(kv.CodeForbidden, "compact", "set max_key_bytes 64")
	for _, c := range []struct {
		token string
		rev   kv.Revision
		want  kv.Code
	}{{"app", 1, kv.CodeForbidden}, {"compact", 1, ok}, {"compact", 1, kv.CodeCompacted}, {"compact", 4, kv.CodeInvalidArgument}, {"members", 3, ok}} {
		r.as(c.token, func(s gate.Session, call *gate.Call) {
			done, err := s.CompactOnce(t.Context(), c.rev)
			if codeOf(err) != c.want || err == nil && (done.To != c.rev || call.Revision != 3) || c.rev == 4 && kv.AsError(err).Reason != kv.ReasonFutureRevision {
				t.Errorf("%+v: %+v at %d: %v", c, done, call.Revision, err)
			}
		})
	}
}
