package testcluster

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/long"
)

// hashOf returns the hash of a token as requests carry it.
func hashOf(token string) string {
	h := kv.HashToken(token)
	return hex.EncodeToString(h[:])
}

// as returns the header of a request with a token.
func as(token string) http.Header { return http.Header{"Authorization": {"Bearer " + token}} }

// A request that lasts longer than its token, or that came to a node before it knew of tokens, gets no further than others.
func TestTokensThatEndDuringRequests(t *testing.T) {
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	put(t, c, c.Nodes[0], "k", "v")
	c.administer("POST", "enable", fmt.Sprintf(`{"sha256":%q}`, hashOf("admin")))
	c.administer("PUT", "policies/all", `{"prefixes":[{"all":true,"rights":["read","write","watch"]}],"cluster":[]}`)

	// A node that joins has not applied yet that requests need a token.
	joiner := addNode(t, c)
	must(t, joiner.Start())
	for _, r := range []Request{
		{Method: "PUT", Path: "/v1/kv/new?timeout=30s", Body: "v"}, {Method: "GET", Path: "/v1/kv/k?timeout=30s"},
	} {
		if a, err := c.Do(t.Context(), joiner, r); err != nil || a.Status != http.StatusUnauthorized {
			t.Errorf("%s at a new node without a token: %v %d %s", r.Method, err, a.Status, a.Body)
		}
	}

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	open := func(method, path, token string, body io.Reader) *http.Response {
		t.Helper()
		header := blackbox.Header("Authorization", "Bearer "+token, "Content-Type", "application/x-ndjson")
		r := Request{Method: method, Path: path, Header: header, Stream: body}
		resp, err := r.Open(ctx, c.http, c.Nodes[0].url())
		must(t, err)
		return resp
	}

	// A watch ends with its token.
	end := time.Now().Add(3 * time.Second).UTC().Format(time.RFC3339Nano)
	c.administer("PUT", "tokens/short",
		fmt.Sprintf(`{"policy":"all","sha256":%q,"expires_at":%q}`, hashOf("short"), end))
	watch := open("GET", "/v1/watch", "short", nil)
	defer watch.Body.Close()
	if b, err := io.ReadAll(watch.Body); err != nil || !strings.Contains(string(b), string(kv.CodeUnauthenticated)) {
		t.Errorf("a watch whose token has ended: %v %s", err, b)
	}

	// So does a bulk load.
	c.administer("PUT", "tokens/loader", fmt.Sprintf(`{"policy":"all","sha256":%q}`, hashOf("loader")))
	body, lines := io.Pipe()
	go func() {
		_, _ = fmt.Fprintln(lines, `{"key":"first","value":"v"}`)
		c.Await(30*time.Second, "the first line", func() error {
			first := Request{Method: "GET", Path: "/v1/kv/first", Header: as("admin")}
			_, err := c.try(ctx, c.Nodes[0], first, http.StatusOK)
			return err
		})
		c.administer("DELETE", "tokens/loader", "")
		_, _ = fmt.Fprintln(lines, `{"key":"second","value":"v"}`)
		_ = lines.Close()
	}()
	load := open("POST", "/v1/kv", "loader", body)
	defer load.Body.Close()
	if load.StatusCode != http.StatusUnauthorized {
		t.Errorf("a bulk load whose token was revoked: %s", load.Status)
	}
}

// A write that is retried is applied once, also if requests need a token since the first attempt.
func TestRetryAfterTokensAreEnabled(t *testing.T) {
	t.Parallel()
	c := Start(t, 1, seedOf(t))
	send := func(method, path, token, body string) Response {
		t.Helper()
		header := blackbox.Header("Authorization", "Bearer "+token, "Idempotency-Key", path)
		return c.must(c.Nodes[0], Request{Method: method, Path: path, Body: body, Header: header})
	}
	send("PUT", "/v1/auth/policies/all", "", `{"prefixes":[{"all":true,"rights":["read","write"]}],"cluster":[]}`)
	send("PUT", "/v1/auth/tokens/writer", "", fmt.Sprintf(`{"policy":"all","sha256":%q}`, hashOf("writer")))
	first := send("POST", "/v1/kv/n?op=incr", "writer", "")
	send("POST", "/v1/auth/enable", "", fmt.Sprintf(`{"sha256":%q}`, hashOf("admin")))
	if again := send("POST", "/v1/kv/n?op=incr", "writer", ""); string(again.Body) != string(first.Body) {
		t.Errorf("the first response was %s, the second %s", first.Body, again.Body)
	}
}

// While requests need no token, a retry is accepted whatever has become of its token.
func TestRetryAfterItsTokenHasChanged(t *testing.T) {
	t.Parallel()
	c := Start(t, 1, seedOf(t))
	c.Await(time.Minute, "the newest feature level", func() error { return levelOf(c.Nodes[0]) })
	set := func(name, secret string) {
		t.Helper()
		token := kv.Token{Name: name, Policy: "admin", Hash: kv.HashToken(secret)}
		changeAccess(t, c.Nodes[0], kv.AccessChange{SetToken: &token})
	}
	incr := func(key, secret, want string) {
		t.Helper()
		header := http.Header{"Authorization": {"Bearer " + secret}, "Idempotency-Key": {key}}
		a, err := c.Do(t.Context(), c.Nodes[0], Request{Method: "POST", Path: "/v1/kv/" + key + "?op=incr", Header: header})
		if err != nil || string(a.Body) != want {
			t.Errorf("%s with the token %s: %v %d %s, want %s", key, secret, err, a.Status, a.Body, want)
		}
	}
	admin := kv.Policy{Name: "admin", Cluster: []kv.Permission{kv.PermissionAuth}}
	changeAccess(t, c.Nodes[0], kv.AccessChange{SetPolicy: &admin})

	numbered := fmt.Sprintf("sett-seq:%026d:0:0", 1)
	incr(numbered, "first", "1")
	incr("created", "first", "1")
	set("writer", "first")
	incr("created", "first", "1")

	incr("rotated", "first", "1")
	set("writer", "second")
	incr("rotated", "first", "1")
	incr("rotated", "second", "1")

	incr("revoked", "second", "1")
	changeAccess(t, c.Nodes[0], kv.AccessChange{DropToken: "writer"})
	incr("revoked", "second", "1")

	incr("enabled", "third", "1")
	set("writer", "third")
	set("other", "other")
	changeAccess(t, c.Nodes[0], kv.AccessChange{Enable: true})
	incr("enabled", "third", "1")
	incr(numbered, "third", "1")
	incr("enabled", "other", "2") // each token has keys of its own
}

// levelOf returns an error unless the node has applied the newest feature level.
func levelOf(n *Node) error {
	if level := n.Running().FSM().Info().Level; level != fsm.Level {
		return fmt.Errorf("%s is at level %d", n.ID, level)
	}
	return nil
}

// A write that is retried on another node is applied once, also if the first node did not know its new token yet.
func TestRetryWithNewToken(t *testing.T) {
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	leader := c.Leader()
	followers := c.except(leader)
	followers[0].SlowLog(time.Second)
	changeAccess(t, leader, kv.AccessChange{
		SetPolicy: &kv.Policy{Name: "all"}, SetToken: &kv.Token{Name: "writer", Policy: "all", Hash: kv.HashToken("writer")},
	})
	for _, n := range followers {
		a, err := c.Do(t.Context(), n, Request{Method: "POST", Path: "/v1/kv/n?op=incr", Header: http.Header{"Authorization": {"Bearer writer"}, "Idempotency-Key": {"k"}}})
		if err != nil || a.Status != http.StatusOK || string(a.Body) != "1" {
			t.Errorf("%s: %v %d %s, want 1", n.ID, err, a.Status, a.Body)
		}
		followers[0].SlowLog(0)
	}
}

// A session of a token without permissions rejects every operation.
func TestEveryOperationNeedsAPermission(t *testing.T) {
	t.Parallel()
	c := Start(t, 1, seedOf(t))
	r := c.Nodes[0].Running().Replica()
	enableTokens(t, c.Nodes[0])
	changeAccess(t, c.Nodes[0], kv.AccessChange{
		SetPolicy: &kv.Policy{Name: "none"}, SetToken: &kv.Token{Name: "t", Policy: "none", Hash: kv.HashToken("t")},
	})
	session, err := r.Session(t.Context(), "t")
	must(t, err)
	admin, err := r.Session(t.Context(), "admin")
	must(t, err)
	foreign, _, _, err := admin.Grant(t.Context(), 0, time.Hour, kv.Idempotency{}, &request.Trace{})
	must(t, err)
	if list, _, _, err := session.Leases(t.Context(), 0, 10, &request.Trace{}); len(list) > 0 || err != nil {
		t.Errorf("Leases: %v, %v", list, err)
	}
	_, err = admin.Txn(t.Context(), kv.Txn{Then: []kv.Op{{Kind: kv.OpEnqueue, Key: "q"}}}, &request.Trace{})
	must(t, err)
	list, _, err := session.Queues(t.Context(), kv.QueuesQuery{Limit: 10}, &request.Trace{})
	if len(list.Queues) > 0 || err != nil {
		t.Errorf("Queues: %v, %v", list, err)
	}
	s := reflect.ValueOf(session)
	for i := range s.NumMethod() {
		name, m := s.Type().Method(i).Name, s.Method(i)
		switch name {
		case "Caller", "Err", "Identity", "Leases", "OwnAccess", "UserMay": // they describe only the caller
			continue
		case "Queues": // it lists only those that the caller may read
			continue
		case "Begin": // Txn returns its result
			continue
		case "RevisionAt": // it tells only a revision, as every response does
			continue
		case "Roster": // etcd's clients find their endpoints in it
			continue
		}
		args := make([]reflect.Value, m.Type().NumIn())
		for j := range args {
			switch of := m.Type().In(j); of {
			case reflect.TypeFor[context.Context]():
				args[j] = reflect.ValueOf(t.Context())
			case reflect.TypeFor[*request.Trace]():
				args[j] = reflect.ValueOf(&request.Trace{})
			case reflect.TypeFor[kv.Txn]():
				args[j] = reflect.ValueOf(kv.Txn{Then: []kv.Op{{Kind: kv.OpGet, Key: "k"}}})
			case reflect.TypeFor[kv.LeaseID]():
				args[j] = reflect.ValueOf(foreign.ID)
			case reflect.TypeFor[time.Duration]():
				args[j] = reflect.ValueOf(time.Hour)
			case reflect.TypeFor[time.Time]():
				args[j] = reflect.ValueOf(time.Now().Add(time.Minute))
			case reflect.TypeFor[[]roster.ListedMember]():
				args[j] = reflect.ValueOf([]roster.ListedMember{{Number: 7}})
			case reflect.TypeFor[kv.RollingRecord]():
				args[j] = reflect.ValueOf(kv.RollingRecord{Version: 1})
			case reflect.TypeFor[replica.StandbyRequest](): // every token may ask for the status
				args[j] = reflect.ValueOf(replica.StandbyRequest{Changes: true})
			case reflect.TypeFor[kv.BackupFiles]():
				args[j] = reflect.ValueOf(noBackup{})
			default:
				args[j] = reflect.Zero(of)
			}
		}
		out := m.Call(args)
		if err, _ := out[len(out)-1].Interface().(error); !errors.Is(err, kv.ErrForbidden) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// noBackup is a backup that must not be read.
type noBackup struct{ kv.BackupFiles }

func (noBackup) Header() kv.BackupHeader { return kv.BackupHeader{} }

// A permission that one node has confirmed holds at once on all of them, and so does its end: also on those that lag, and for
// operations that the leader executes for another node.
func TestPermissionsHoldOnAllNodesAtOnce(t *testing.T) {
	t.Parallel()
	seed := seedOf(t)
	c := startSteady(t, 3, seed, func(n *Node) { n.heartbeat = 3 * steadyHeartbeat }) // hundreds of requests, and none may fail
	put(t, c, c.Nodes[0], "a/k", "v")
	enableTokens(t, c.Nodes[0])
	rng := rand.New(rand.NewPCG(seed, 1))
	for round := range 60 {
		token := fmt.Sprint("t", round)
		rule := kv.Rule{Prefix: "a/", Rights: []kv.Permission{kv.PermissionRead, kv.PermissionWrite}}
		changeAccess(t, c.Nodes[rng.IntN(3)], kv.AccessChange{SetPolicy: &kv.Policy{Name: "p", Rules: []kv.Rule{rule}}, SetToken: &kv.Token{Name: "t", Policy: "p", Hash: kv.HashToken(token)}})
		expect := func(status ...int) {
			t.Helper()
			requests := []Request{{Method: "PUT", Path: "/v1/kv/a/k", Body: "v"}, {Method: "GET", Path: "/v1/kv/a/k"}}
			for _, i := range rng.Perm(len(requests)) { // each makes its node catch up
				n, r := c.Nodes[rng.IntN(3)], requests[i]
				r.Header = as(token)
				if a, err := c.Do(t.Context(), n, r); err != nil || !slices.Contains(status, a.Status) {
					t.Fatalf("round %d, %s at %s: %v %d %s, want %d", round, r.Method, n.ID, err, a.Status, a.Body, status)
				}
			}
		}
		expect(http.StatusCreated, http.StatusNoContent, http.StatusOK)
		if round%2 == 0 {
			changeAccess(t, c.Nodes[rng.IntN(3)], kv.AccessChange{SetPolicy: &kv.Policy{Name: "p"}})
			expect(http.StatusForbidden)
		} else {
			changeAccess(t, c.Nodes[rng.IntN(3)], kv.AccessChange{DropToken: "t"})
			expect(http.StatusUnauthorized)
		}
	}
}

// A restore whose token is revoked while its body is being sent changes nothing.
func TestRestoreEndsWithItsToken(t *testing.T) {
	t.Parallel()
	seed := seedOf(t)
	c := startSteady(t, 3, seed)
	rng := rand.New(rand.NewPCG(seed, 8))
	files, _ := c.backups(rng)
	c.scribble(rng, 20)
	old := c.content()
	c.administer("POST", "enable", fmt.Sprintf(`{"sha256":%q}`, hashOf("admin")))
	c.administer("PUT", "policies/backups", `{"prefixes":[],"cluster":["snapshots"]}`)
	c.administer("PUT", "tokens/backups", fmt.Sprintf(`{"policy":"backups","sha256":%q}`, hashOf("backups")))
	body := &half{r: bytes.NewReader(files), do: func() { c.administer("DELETE", "tokens/backups", "") }}
	restore := Request{Method: http.MethodPut, Path: "/v1/snapshot", Header: as("backups"), Stream: body}
	c.must(c.Nodes[0], restore, http.StatusUnauthorized)
	c.must(c.Nodes[0], Request{Method: "GET", Path: "/v1/kv?limit=1", Header: as("admin")}) // n1 has then applied all that was committed
	a := c.must(c.Nodes[0], Request{Method: "GET", Path: "/v1/status", Header: as("admin")})
	if !strings.Contains(string(a.Body), old) {
		t.Errorf("the data was replaced: %s, want the hash %s", a.Body, old)
	}
}

// A token that has ended stays ended while its node restarts and doesn't know the time yet.
func TestExpiredTokensStayExpiredThroughRestarts(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := Start(t, 1, seedOf(t))
	n := c.Nodes[0]
	c.administer("POST", "enable", fmt.Sprintf(`{"sha256":%q}`, hashOf("admin")))
	c.administer("PUT", "policies/all", `{"prefixes":[{"all":true,"rights":["read","write"]}],"cluster":[]}`)
	c.administer("PUT", "tokens/short", fmt.Sprintf(`{"policy":"all","sha256":%q,"expires_at":%q}`, hashOf("short"), time.Now().Add(time.Second).UTC().Format(time.RFC3339Nano)))
	requests := []Request{
		{Method: "PUT", Path: "/v1/kv/k", Body: "v"}, {Method: "GET", Path: "/v1/kv/k"}, {Method: "GET", Path: "/v1/kv/k?consistency=leader"},
		{Method: "POST", Path: "/v1/txn", Body: `{"then":[{"get":{"key":"k"}}]}`},
	}
	ended := func(r Request) error {
		r.Header = as("short")
		_, err := c.try(t.Context(), n, r, http.StatusUnauthorized)
		return err
	}
	c.Await(20*time.Second, "the token's end", func() error { return ended(requests[1]) })

	must(t, n.Stop())
	n.SetClock(time.Minute) // the node was down for a minute
	must(t, n.Start())
	var all sync.WaitGroup
	for _, r := range requests {
		all.Go(func() {
			if err := ended(r); err != nil {
				t.Errorf("after a restart: %v", err)
			}
		})
	}
	all.Wait()
}
