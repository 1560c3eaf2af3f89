package blackbox

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Load writes to a cluster through all its nodes until its context ends.
type Load struct {
	// Endpoints has the base URL of each node. Required.
	Endpoints []string
	// Ledger records the outcomes. Required.
	Ledger *Ledger
	// Prefix is the prefix of every key; default "load". Two loads on one cluster need different
	// prefixes.
	Prefix string
	// Writers is the number of concurrent writers; default 8.
	Writers int
	// Rate bounds the operations per second of all writers together; default 200.
	Rate int
	// One of BigEvery values is big; default 40.
	BigEvery int
	// Timeout is the timeout of one request; default 3 s.
	Timeout time.Duration
}

func (l Load) withDefaults() Load {
	l.Prefix = cmp.Or(l.Prefix, "load")
	l.Writers = cmp.Or(l.Writers, 8)
	l.Rate = cmp.Or(l.Rate, 200)
	l.BigEvery = cmp.Or(l.BigEvery, 40)
	l.Timeout = cmp.Or(l.Timeout, 3*time.Second)
	return l
}

// Run writes until ctx ends and then waits for the requests in flight. When it returns, the ledger
// has the outcomes of all writes.
func (l Load) Run(ctx context.Context) {
	l = l.withDefaults()
	tick := time.NewTicker(time.Second / time.Duration(l.Rate))
	defer tick.Stop()
	var wg sync.WaitGroup
	for i := range l.Writers {
		w := &writer{load: l, id: i, http: NewClient(), avoid: make([]time.Time, len(l.Endpoints))}
		wg.Go(func() {
			defer w.http.CloseIdleConnections()
			w.run(ctx, tick.C)
		})
	}
	wg.Wait()
}

// Start runs the load in the background. stop ends it, and waits for the requests in flight.
func (l Load) Start(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { l.Run(ctx) })
	return func() {
		cancel()
		wg.Wait()
	}
}

const (
	// overwritten is the number of keys that a writer has for each kind of repeated write.
	overwritten = 8
	// readEvery is the interval of reads: one of readEvery operations is a read.
	readEvery = 5
	// The sizes of a usual and of a big value. The store splits a big one into pieces.
	usualBytes, bigBytes = 200, 96 << 10
)

type writer struct {
	load  Load
	id    int
	http  *http.Client
	avoid []time.Time // by endpoint: skip it until this time, because it has just failed
	next  int
}

func (w *writer) run(ctx context.Context, tick <-chan time.Time) {
	for seq := uint64(1); ; seq++ {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		// The request does not end with ctx, so that its outcome is known. The node gets a shorter
		// timeout, so that its own response with the outcome arrives in time.
		rctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), w.load.Timeout+time.Second)
		if seq%readEvery == 0 {
			key, _ := w.plan(w.earlier(seq))
			w.read(rctx, key)
		} else {
			key, isDelete := w.plan(seq)
			w.write(rctx, key, seq, isDelete)
		}
		cancel()
	}
}

// earlier returns the number of a write before seq: the newest one, or one from the middle of the run.
func (w *writer) earlier(seq uint64) uint64 {
	if seq%(2*readEvery) == 0 {
		return seq - 1
	}
	e := seq / 2
	if e%readEvery == 0 {
		e++
	}
	return e
}

// plan distributes a writer's operations over three kinds of key: keys that are put once, keys that
// are put repeatedly, and keys that are put and deleted alternately.
func (w *writer) plan(seq uint64) (key string, isDelete bool) {
	p := w.load.Prefix + "/" + strconv.Itoa(w.id)
	slot := seq / 4 % overwritten
	switch seq % 4 {
	case 0, 1:
		return fmt.Sprintf("%s/once/%d", p, seq), false
	case 2:
		return fmt.Sprintf("%s/again/%d", p, slot), false
	default:
		return fmt.Sprintf("%s/flip/%d", p, slot), seq/4/overwritten%2 == 1
	}
}

func (w *writer) write(ctx context.Context, key string, seq uint64, isDelete bool) {
	rec := Record{Key: key, Seq: seq, SizeBytes: -1}
	method, body := http.MethodDelete, []byte(nil)
	if !isDelete {
		rec.SizeBytes = usualBytes
		if seq%uint64(w.load.BigEvery) == 1 {
			rec.SizeBytes = bigBytes
		}
		method, body = http.MethodPut, value(key, seq, rec.SizeBytes)
		rec.SizeBytes = len(body)
	}
	i := w.pick()
	a, err := send(ctx, w.http, request{method: method, base: w.load.Endpoints[i], key: key, body: body, timeout: w.load.Timeout})
	rec.Outcome, rec.Revision = w.judge(rec, a, err)
	if rec.Outcome != Acked {
		w.avoid[i] = time.Now().Add(300 * time.Millisecond)
	}
	w.load.Ledger.Add(rec)
}

// judge returns the outcome of a write from its response, and checks the response against the API.
func (w *writer) judge(rec Record, a response, err error) (Outcome, uint64) {
	if err != nil {
		if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
			return NotApplied, 0
		}
		return Unknown, 0
	}
	deleted := rec.SizeBytes < 0
	switch {
	case a.Status == http.StatusCreated && !deleted, a.Status == http.StatusNoContent:
		if a.revision == 0 {
			w.load.Ledger.Violate("%s: acknowledged with %d and no Sett-Revision", rec.Key, a.Status)
		}
		return Acked, a.revision
	case a.Status == http.StatusNotFound && deleted && a.code == "not-found":
		// The delete changed nothing. That is correct only if the key may be absent.
		if bad := w.load.Ledger.Check(rec.Key, Seen{}); bad != "" {
			w.load.Ledger.Violate("delete found nothing: %s", bad)
		}
		return Acked, 0
	case a.outcome == "not-applied":
		return NotApplied, 0
	case a.outcome != "unknown":
		w.load.Ledger.Violate("%s: a write got the response %d %q without an outcome", rec.Key, a.Status, a.code)
	}
	return Unknown, 0
}

func (w *writer) read(ctx context.Context, key string) {
	i := w.pick()
	a, err := send(ctx, w.http, request{method: http.MethodGet, base: w.load.Endpoints[i], key: key, timeout: w.load.Timeout})
	seen, ok := a.seen()
	if err != nil || !ok {
		w.avoid[i] = time.Now().Add(300 * time.Millisecond)
		return
	}
	if bad := w.load.Ledger.Check(key, seen); bad != "" {
		w.load.Ledger.Violate("linearizable read through %s: %s", w.load.Endpoints[i], bad)
	}
	w.load.Ledger.mu.Lock()
	w.load.Ledger.counts.Reads++
	w.load.Ledger.mu.Unlock()
}

// pick returns the endpoints in turn. It skips endpoints that failed recently, unless all did.
func (w *writer) pick() int {
	now := time.Now()
	n := len(w.load.Endpoints)
	for range n {
		w.next++
		if i := (w.next + w.id) % n; now.After(w.avoid[i]) {
			return i
		}
	}
	return (w.next + w.id) % n
}

type request struct {
	method, base, key string
	body              []byte
	timeout           time.Duration
}

// response has the parts of a response that the tests use.
type response struct {
	Response
	revision uint64 // Sett-Revision
	etag     uint64
	version  uint64
	code     string
	outcome  string
}

// seen returns the result of a GET. ok is false if the response does not tell the state of the key.
func (a response) seen() (Seen, bool) {
	switch {
	case a.Status == http.StatusOK:
		return Seen{Exists: true, Value: a.Body, Revision: a.etag, Version: a.version}, true
	case a.Status == http.StatusNotFound && a.code == "not-found":
		return Seen{}, true
	}
	return Seen{}, false
}

func send(ctx context.Context, c *http.Client, r request) (response, error) {
	req := Request{Method: r.method, Body: string(r.body)}
	req.Path = fmt.Sprintf("/v1/kv/%s?timeout=%dms", r.key, r.timeout.Milliseconds())
	if r.method == http.MethodPut {
		req.Header = Header("Content-Type", "application/octet-stream")
	}
	resp, err := req.Send(ctx, c, strings.TrimSuffix(r.base, "/"))
	if err != nil {
		return response{}, err
	}
	a := response{Response: resp}
	a.revision, _ = strconv.ParseUint(resp.Header.Get("Sett-Revision"), 10, 64)
	a.version, _ = strconv.ParseUint(resp.Header.Get("Sett-Version"), 10, 64)
	a.etag, _ = strconv.ParseUint(strings.Trim(resp.Header.Get("ETag"), `"`), 10, 64)
	if strings.HasPrefix(resp.Header.Get("Content-Type"), "application/problem+json") {
		var p struct{ Code, Outcome string }
		if err := json.Unmarshal(resp.Body, &p); err != nil {
			return response{}, fmt.Errorf("parse problem: %w", err)
		}
		a.code, a.outcome = p.Code, p.Outcome
	}
	return a, nil
}

// value returns the value of one write. It starts with the key and the number of the write as text.
// The rest is pseudo-random and depends only on them. It does not compress, so that sizes on disk
// are realistic.
func value(key string, seq uint64, sizeBytes int) []byte {
	head := fmt.Appendf(nil, "%s#%d;", key, seq)
	var seed [32]byte
	copy(seed[:], fmt.Sprintf("%d;%s", seq, key))
	tail := make([]byte, max(0, sizeBytes-len(head)))
	_, _ = rand.NewChaCha8(seed).Read(tail) // it never fails
	return append(head, tail...)
}
