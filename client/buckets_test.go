package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// pairs is a fake cluster that keeps keys, values and the results of writes in memory.
type pairs struct {
	mu      sync.Mutex
	values  map[string]string
	ttls    map[string]string
	results map[string]int // idempotency key → status
	lose    int            // number of responses to writes that get lost
}

func newPairs() *pairs {
	return &pairs{values: map[string]string{}, ttls: map[string]string{}, results: map[string]int{}}
}

func (p *pairs) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	key := strings.TrimPrefix(r.URL.Path, "/v1/kv/")
	if r.URL.Query().Has("key") {
		key = r.URL.Query().Get("key")
	}
	value, exists := p.values[key]
	switch r.Method {
	case http.MethodPost:
		t, err := wire.ParseTxn(body, kv.ClusterSettings{MaxKeyBytes: 4096}, func(int64) error { return nil })
		if err != nil || len(t.If) != 1 {
			panic(fmt.Sprintf("%s: %v", body, err))
		}
		_, exists = p.values[t.If[0].Key]
		respondWith(200, fmt.Sprintf(`{"succeeded":%t,"revision":9,"results":[]}`, exists))(w, r)
		return
	case http.MethodGet:
		if !exists {
			refusal(kv.CodeNotFound, 404)(w, r)
			return
		}
		respondWith(200, value, "ETag", `"7"`, "Sett-Create-Revision", "5", "Sett-Version", "2")(w, r)
		return
	}
	once := r.Header.Get("Idempotency-Key")
	status, replayed := p.results[once]
	switch {
	case replayed:
	case r.Method == http.MethodDelete && !exists:
		status = 404
	case r.Method == http.MethodDelete:
		status = 204
		delete(p.values, key)
	case exists && r.Header.Get("If-None-Match") == "*":
		status = 412
	default:
		status = 201
		p.values[key], p.ttls[key] = string(body), r.URL.Query().Get("ttl")
	}
	if once != "" {
		p.results[once] = status
	}
	if p.lose > 0 {
		p.lose--
		panic(http.ErrAbortHandler)
	}
	switch status {
	case 404:
		refusal(kv.CodeNotFound, status)(w, r)
	case 412:
		refusal(kv.CodePreconditionFailed, status)(w, r)
	default:
		respondWith(status, "")(w, r)
	}
}

// loseResponses makes the cluster apply the next n writes without a response.
func (p *pairs) loseResponses(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lose = n
}

// A bucket and a filter of any name keep any key apart from all others.
func TestBucketsHaveNoKeysInCommon(t *testing.T) {
	p := newPairs()
	c := dial(t, patience, newRawNode(t, p.ServeHTTP))
	texts := []string{"", "/", "//", "a", "b", "a/b", "b/", "/a", "%", "%2F", "a%2Fb", "%252F", "\x00", "\xff", "..", "filter", "bucket/"}
	for _, name := range texts {
		for _, key := range texts {
			if existed, err := c.Filter(name).CheckThenAdd(t.Context(), []byte(key), client.AddOptions{}); existed || err != nil {
				t.Errorf("filter %q already has %q, or %v", name, key, err)
			}
			b := c.Bucket(name)
			if exists, err := b.ExistsKey(t.Context(), []byte(key)); exists || err != nil {
				t.Errorf("bucket %q already has %q, or %v", name, key, err)
			}
			if err := b.AddValue(t.Context(), []byte(key), []byte(name+" "+key), client.AddOptions{}); err != nil {
				t.Error(err)
			}
		}
	}
	for _, name := range texts {
		for _, key := range texts {
			if v, err := c.Bucket(name).GetValue(t.Context(), []byte(key)); string(v) != name+" "+key || err != nil {
				t.Errorf("%q in bucket %q is %q, %v", key, name, v, err)
			}
		}
	}
	// Clients of other versions must find the keys.
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, key := range []string{"bucket/a%2Fb/b/", "bucket/%252F/a", "filter//a"} {
		if _, ok := p.values[key]; !ok {
			t.Errorf("no key %q in the store", key)
		}
	}
}

func TestSingleBucket(t *testing.T) {
	c, err := client.New(client.Config{Endpoints: []string{newRawNode(t, newPairs().ServeHTTP)}, SingleBucket: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	key := []byte("k")
	if err := c.Bucket("a").AddValue(t.Context(), key, []byte("v"), client.AddOptions{}); err != nil {
		t.Fatal(err)
	}
	if v, err := c.Bucket("b").GetValue(t.Context(), key); string(v) != "v" || err != nil {
		t.Errorf("%q, %v", v, err)
	}
	if exists, err := c.Filter("a").Exists(t.Context(), key); exists || err != nil {
		t.Errorf("the filter has a key of the bucket, or %v", err)
	}
}

func TestAddAndDelete(t *testing.T) {
	p := newPairs()
	c := dial(t, patience, newRawNode(t, p.ServeHTTP))
	key, minute := []byte("k"), client.AddOptions{TTL: time.Minute}
	b, f := c.Bucket("n"), c.Filter("n")
	for range 2 {
		if err := errors.Join(b.AddValue(t.Context(), key, nil, minute), f.Add(t.Context(), key, minute)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := f.CheckThenAdd(t.Context(), []byte("other"), minute); err != nil {
		t.Fatal(err)
	}
	p.mu.Lock()
	for _, key := range []string{"bucket/n/k", "filter/n/k", "filter/n/other"} {
		if p.ttls[key] != "1m0s" {
			t.Errorf("%s has the TTL %q", key, p.ttls[key])
		}
	}
	p.mu.Unlock()
	for range 2 {
		if err := errors.Join(b.DeleteKey(t.Context(), key), f.Delete(t.Context(), key)); err != nil {
			t.Fatal(err)
		}
	}
	if exists, err := f.Exists(t.Context(), key); exists || err != nil {
		t.Errorf("%t, %v", exists, err)
	}
	if _, err := b.GetValue(t.Context(), key); !errors.Is(err, kv.ErrNotFound) {
		t.Errorf("%v", err)
	}
}

func TestCheckThenAddIgnoresItsOwnLostAttempts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newPairs()
		f := inMemory(t, patience, p.ServeHTTP).Filter("seen")
		for i, want := range []bool{false, true, true} {
			p.loseResponses(2)
			if existed, err := f.CheckThenAdd(t.Context(), []byte("k"), client.AddOptions{}); existed != want || err != nil {
				t.Errorf("call %d: %t, %v", i, existed, err)
			}
		}
		// The caller retries a call that ended without a response.
		o := client.AddOptions{IdempotencyKey: "mine"}
		p.loseResponses(1 << 30)
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		if _, err := f.CheckThenAdd(ctx, []byte("l"), o); kv.AsError(err).Outcome != kv.OutcomeUnknown {
			t.Errorf("%v", err)
		}
		p.loseResponses(0)
		if existed, err := f.CheckThenAdd(t.Context(), []byte("l"), o); existed || err != nil {
			t.Errorf("%t, %v", existed, err)
		}
	})
}

func ExampleClient_Filter() {
	server := httptest.NewServer(newPairs())
	defer server.Close()
	c := connect(server)
	defer c.Close()

	// All crawlers share this set, so one of them fetches each page, at most once a day.
	seen := c.Filter("seen-urls")
	for _, url := range []string{"https://example.com/", "https://example.com/a", "https://example.com/"} {
		existed, err := seen.CheckThenAdd(context.Background(), []byte(url), client.AddOptions{TTL: 24 * time.Hour})
		switch {
		case err != nil:
			fmt.Println(err)
		case existed:
			fmt.Println("skip ", url)
		default:
			fmt.Println("fetch", url)
		}
	}
	// Output:
	// fetch https://example.com/
	// fetch https://example.com/a
	// skip  https://example.com/
}

func ExampleClient_Bucket() {
	server := httptest.NewServer(newPairs())
	defer server.Close()
	c := connect(server)
	defer c.Close()
	ctx := context.Background()

	sessions := c.Bucket("sessions")
	if err := sessions.AddValue(ctx, []byte("s1"), []byte("alice"), client.AddOptions{TTL: time.Hour}); err != nil {
		fmt.Println(err)
		return
	}
	user, err := sessions.GetValue(ctx, []byte("s1"))
	fmt.Println(string(user), err)
	_, err = sessions.GetValue(ctx, []byte("s2"))
	fmt.Println(errors.Is(err, kv.ErrNotFound))
	// Output:
	// alice <nil>
	// true
}
