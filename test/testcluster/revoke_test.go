package testcluster

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// locked is the leader of a cluster that needs tokens. The token "admin" may do everything.
type locked struct {
	*Node
	t *testing.T
}

func startLocked(t *testing.T, nodes int) locked {
	l := locked{Start(t, nodes, seedOf(t)).Leader(), t}
	l.must("POST", "/v1/auth/enable", fmt.Sprintf(`{"sha256":"%x"}`, kv.HashToken("admin")))
	return l
}

// status sends a request with a token and returns the status of the response.
func (l locked) status(token string, r Request) int {
	if r.Header = r.Header.Clone(); r.Header == nil {
		r.Header = http.Header{}
	}
	r.Header.Set("Authorization", "Bearer "+token)
	a, err := l.cluster.Do(l.t.Context(), l.Node, r)
	if err != nil {
		l.t.Error(err)
	}
	return a.Status
}

func (l locked) must(method, path, body string) {
	l.t.Helper()
	if got := l.status("admin", Request{Method: method, Path: path, Body: body}); got >= 300 {
		l.t.Fatalf("%s %s: %d", method, path, got)
	}
}

// putToken returns the request that makes "second" a token of an administrator.
func putToken(end time.Time) Request {
	body := fmt.Sprintf(`{"policy":"admin","sha256":"%x"`, kv.HashToken("second"))
	if !end.IsZero() {
		body += fmt.Sprintf(`,"expires_at":%q`, end.Format(time.RFC3339Nano))
	}
	return Request{Method: "PUT", Path: "/v1/auth/tokens/second", Body: body + "}"}
}

// second makes the token "second" and returns its session.
func (l locked) second(end time.Time) *replica.Session {
	l.t.Helper()
	r := putToken(end)
	l.must(r.Method, r.Path, r.Body)
	s, err := l.Running().Replica().Session(l.t.Context(), "second")
	must(l.t, err)
	return s
}

func (l locked) revoke() { l.must("DELETE", "/v1/auth/tokens/second", "") }

func (l locked) revoked() bool {
	return l.status("second", Request{Method: "GET", Path: "/v1/auth/tokens"}) == http.StatusUnauthorized
}

func TestTokenCannotOutrunItsRevocation(t *testing.T) {
	t.Parallel()
	l := startLocked(t, 1)
	l.SlowLog(5 * time.Millisecond)
	for range 10 {
		l.second(time.Time{})
		ctx, stop := context.WithCancel(t.Context())
		var begun, thieves sync.WaitGroup
		for range 8 {
			begun.Add(1)
			thieves.Go(func() {
				for done := sync.OnceFunc(begun.Done); ctx.Err() == nil; done() {
					l.status("second", putToken(time.Time{}))
				}
			})
		}
		begun.Wait()
		l.revoke()
		stop()
		thieves.Wait()
		if !l.revoked() {
			t.Fatal("the token has made itself again after its revocation")
		}
	}
}

func TestReadsEndWithTheirToken(t *testing.T) {
	t.Parallel()
	l, ctx := startLocked(t, 1), t.Context()
	rejected := func(what string, err error) {
		t.Helper()
		if err == nil || kv.AsError(err).Code != kv.CodeUnauthenticated {
			t.Errorf("%s after the end of its token: %v", what, err)
		}
	}
	l.must("PUT", "/v1/kv/k", "old")
	s := l.second(time.Time{})
	scan, err1 := s.Scan(ctx, kv.Scan{}, kv.ReadOptions{}, &request.Trace{})
	backup, err2 := s.Backup(ctx, kv.BackupQuery{}, &request.Trace{})
	watch, err3 := s.Watch(ctx, kv.Watch{Progress: time.Hour})
	must(t, err1, err2, err3)
	defer scan.Close()
	defer backup.Close()
	defer watch.Close()
	waited := make(chan error, 1)
	go func() {
		_, err := watch.Next(ctx)
		waited <- err
	}()
	l.revoke()
	l.must("PUT", "/v1/kv/k", "new")
	rejected("a watch", <-waited)
	if scanned, saved := scan.Next(), backup.Next(); scanned || saved {
		t.Errorf("the scan goes on: %v, the backup: %v", scanned, saved)
	}
	rejected("a scan", scan.Err())
	rejected("a backup", backup.Err())

	s = l.second(time.Now().Add(3 * time.Second))
	next := kv.ReadOptions{MinRevision: l.Running().Replica().Revision() + 1}
	go func() {
		_, _, err := s.Get(ctx, "k", next, nil, &request.Trace{})
		waited <- err
	}()
	l.cluster.until(time.Minute, "the token to expire", l.revoked)
	l.must("PUT", "/v1/kv/k", "newer")
	rejected("a read that waited", <-waited)
}

// signallingContext signals when a context is derived from it. A watch derives one whenever it begins to wait.
type signallingContext struct {
	context.Context
	derived chan struct{}
}

func (c signallingContext) Done() <-chan struct{} {
	select {
	case c.derived <- struct{}{}:
	default:
	}
	return c.Context.Done()
}

// A change of any token interrupts all watches, which check their permission and wait again. A revocation right after that
// must interrupt them once more.
func TestWatchEndsAfterTwoQuickTokenChanges(t *testing.T) {
	t.Parallel()
	l := startLocked(t, 1)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	w, err := l.second(time.Time{}).Watch(ctx, kv.Watch{Progress: time.Hour})
	must(t, err)
	waits, ended := signallingContext{ctx, make(chan struct{}, 1)}, make(chan error, 1)
	go func() {
		defer w.Close()
		var err error
		for err == nil {
			_, err = w.Next(waits)
		}
		ended <- err
	}()
	wait.For(ctx, time.Second) // until the interruption for the token's creation has passed
	<-waits.derived
	l.must("PUT", "/v1/auth/tokens/other", fmt.Sprintf(`{"policy":"admin","sha256":%q}`, hashOf("other")))
	select {
	case <-waits.derived:
	case <-ctx.Done():
		t.Fatal("the first change did not interrupt the watch")
	}
	l.revoke()
	if err := <-ended; ctx.Err() != nil || kv.AsError(err).Code != kv.CodeUnauthenticated {
		t.Errorf("the watch ended with %v; its context: %v", err, ctx.Err())
	}
}

func TestRetryDoesNotReviveToken(t *testing.T) {
	t.Parallel()
	l := startLocked(t, 1)
	r := putToken(time.Time{})
	r.Header = http.Header{"Idempotency-Key": {"k"}}
	first := l.status("admin", r)
	l.revoke()
	if again := l.status("admin", r); first != http.StatusNoContent || again != first || !l.revoked() {
		t.Errorf("responses %d and %d, revoked: %v", first, again, l.revoked())
	}
}

func TestJoiningNodeRejectsUnknownTokens(t *testing.T) {
	t.Parallel()
	c := startLocked(t, 1).cluster
	joiner := addNode(t, c)
	c.Net.Partition([]string{"n1"}, []string{joiner.ID}) // gossip has a network of its own
	must(t, joiner.Start())
	c.until(10*time.Second, "the new node to reject an unknown token", func() bool {
		_, err := joiner.Running().Replica().Session(within(t, 50*time.Millisecond), "guess")
		return err != nil
	})
}

func TestInvalidTokensAndPoliciesAreRejected(t *testing.T) {
	t.Parallel()
	l := startLocked(t, 1)
	for path, body := range map[string]string{
		"tokens/empty": fmt.Sprintf(`{"policy":"admin","sha256":"%x"}`, kv.HashToken("")),
		"tokens/a%0Ab": putToken(time.Time{}).Body,
		"policies/p":   `{"prefixes":[{"rights":["read"]}]}`,
	} {
		if got := l.status("admin", Request{Method: "PUT", Path: "/v1/auth/" + path, Body: body}); got != http.StatusBadRequest {
			t.Errorf("%s: %d", path, got)
		}
	}
}

func TestWaitingChangeOfMembersEndsWithItsToken(t *testing.T) {
	t.Parallel()
	l := startLocked(t, 1)
	silent, err := l.cluster.Net.Listen("silent", "silent:70")
	must(t, err)
	defer silent.Close()
	s, ended := l.second(time.Time{}), make(chan error, 1)
	var first sync.WaitGroup
	defer first.Wait()
	first.Go(func() { // holds up all other changes
		spec := kv.MemberSpec{ID: "silent", RaftAddr: "silent:70", HTTPAddr: "silent:80"}
		_ = changeMembers(t.Context(), s, replica.MemberChange{Add: &spec})
	})
	conn, err := silent.Accept()
	must(t, err)
	go func() {
		err := changeMembers(t.Context(), s, replica.MemberChange{Transfer: new("n1")})
		ended <- err
	}()
	l.revoke()
	_ = conn.Close()
	if err := <-ended; err == nil || kv.AsError(err).Code != kv.CodeUnauthenticated {
		t.Errorf("the change ended with: %v", err)
	}
}
