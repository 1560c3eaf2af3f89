package httpapi

import (
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/settkv/sett/kv"
)

// Limits bound what each token and each address may do on this node. All addresses of an IPv6 /64 count as one. Zero fields
// are no limits.
type Limits struct {
	Requests    int64 // a second
	Bytes       int64 // of bodies and answers, a second
	Watches     int   // open ones
	Connections int   // open ones, for each address
}

// burst is how many seconds' worth of requests and bytes somebody may use at once.
const burst = 2

// bucket holds what its owner may still use. It fills at a constant rate. It may be overdrawn, because the size of an
// answer is known only at its end; nothing more is allowed then until it is filled again.
type bucket struct {
	left float64
	at   time.Time
}

// fill adds what has come since the last call.
func (b *bucket) fill(now time.Time, rate int64) {
	full := float64(burst * rate)
	if b.at.IsZero() {
		b.left = full
	}
	b.left = min(b.left+now.Sub(b.at).Seconds()*float64(rate), full)
	b.at = now
}

// full reports whether the bucket is like a new one.
func (b *bucket) full(now time.Time, rate int64) bool {
	b.fill(now, rate)
	return rate == 0 || b.left >= float64(burst*rate)
}

// wait returns how long to wait until something is left.
func (b *bucket) wait(now time.Time, rate int64) time.Duration {
	if rate == 0 {
		return 0
	}
	if b.fill(now, rate); b.left >= 1 {
		return 0
	}
	return time.Duration((1 - b.left) / float64(rate) * float64(time.Second))
}

// caller is what a token or an address uses.
type caller struct {
	requests, bytes bucket
	streamed        bucket // apart from bytes, so that streams and other requests can't starve each other
	watches, conns  int
}

// callers counts what each token and each address uses. The names of tokens and addresses can't be equal.
type callers struct {
	limits Limits

	mu    sync.Mutex
	all   map[string]*caller
	swept time.Time // when those that use nothing were last forgotten
}

// maxCallers is the number of callers after which those that use nothing are forgotten.
const maxCallers = 10_000

// atLocked returns the callers with these names.
func (c *callers) atLocked(names ...string) []*caller {
	if now := time.Now(); len(c.all)+len(names) > maxCallers && now.Sub(c.swept) > time.Second {
		c.swept = now
		for n, old := range c.all {
			if old.watches == 0 && old.conns == 0 && old.requests.full(now, c.limits.Requests) && old.bytes.full(now, c.limits.Bytes) && old.streamed.full(now, c.limits.Bytes) {
				delete(c.all, n)
			}
		}
	}
	if c.all == nil {
		c.all = map[string]*caller{}
	}
	at := make([]*caller, len(names))
	for i, name := range names {
		if at[i] = c.all[name]; at[i] == nil {
			at[i] = &caller{}
			c.all[name] = at[i]
		}
	}
	return at
}

// begin admits a request of each of the names.
func (c *callers) begin(names []string) error {
	if c.limits.Requests == 0 && c.limits.Bytes == 0 {
		return nil
	}
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	at := c.atLocked(names...)
	for i, u := range at {
		if wait := u.requests.wait(now, c.limits.Requests); wait > 0 {
			return errLimit(names[i], "requests", wait)
		}
		if wait := u.bytes.wait(now, c.limits.Bytes); wait > 0 {
			return errLimit(names[i], "bytes", wait)
		}
	}
	for _, u := range at {
		u.requests.left--
	}
	return nil
}

// used counts the bytes of a piece of a body or of an answer. Of a stream, only the first piece counts here.
func (c *callers) used(names []string, bytes int) {
	if c.limits.Bytes == 0 {
		return
	}
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, u := range c.atLocked(names...) {
		b := &u.bytes
		b.fill(now, c.limits.Bytes)
		b.left -= float64(bytes)
	}
}

// reserve counts ProgressBytes of a stream for each of the names, and returns when the stream may go on.
func (c *callers) reserve(names []string) time.Time {
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	var wait time.Duration
	for _, u := range c.atLocked(names...) {
		wait = max(wait, u.streamed.wait(now, c.limits.Bytes))
		u.streamed.left -= ProgressBytes
	}
	return now.Add(wait)
}

// refund undoes reserve. Otherwise abandoned streams would hold up later ones.
func (c *callers) refund(names []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, u := range c.atLocked(names...) {
		u.streamed.left += ProgressBytes
	}
}

// endsPiece reports whether n bytes at an offset reach a multiple of ProgressBytes.
func endsPiece(offset int64, n int) bool { return offset%ProgressBytes+int64(n) >= ProgressBytes }

// pace slows a stream down to Limits.Bytes, because it is too late to refuse it. Call it once for each ProgressBytes. It returns
// early if the stream is about to end, or if stop is closed.
func (x *exchange) pace(stop <-chan struct{}) {
	const recheck = 250 * time.Millisecond
	for until := x.s.callers.reserve(x.callers); time.Now().Before(until); {
		if !x.s.isStopping() && x.tokenErr() == nil {
			select {
			case <-time.After(min(time.Until(until), recheck)):
				continue
			case <-x.r.Context().Done():
			case <-stop:
			}
		}
		x.s.callers.refund(x.callers)
		return
	}
}

// watch counts a watch of each of the names until end is called.
func (c *callers) watch(names []string) (end func(), err error) {
	if c.limits.Watches == 0 {
		return func() {}, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	at := c.atLocked(names...)
	for i, u := range at {
		if u.watches >= c.limits.Watches {
			return nil, errLimit(names[i], "open watches", time.Second)
		}
	}
	for _, u := range at {
		u.watches++
	}
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, u := range at {
			u.watches--
		}
	}, nil
}

// connect counts a connection from an address until release is called, or returns why there are too many.
func (c *callers) connect(addr net.Addr) (release func(), err *kv.Error) {
	if c.limits.Connections == 0 {
		return func() {}, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	name := addressOf(addr.String())
	u := c.atLocked(name)[0]
	if u.conns >= c.limits.Connections {
		return nil, errLimit(name, "connections", time.Second)
	}
	u.conns++
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		u.conns--
	}, nil
}

// addressOf returns the address for which a client at host:port is counted. That is its /64 for IPv6, because a client can
// use all addresses of it.
func addressOf(hostport string) string {
	client, err := netip.ParseAddrPort(hostport)
	if err != nil {
		return hostOf(hostport)
	}
	ip := client.Addr().Unmap()
	if ip.Is4() {
		return ip.String()
	}
	return netip.PrefixFrom(ip.WithZone(""), 64).Masked().String()
}

func hostOf(addr string) string {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return strings.Trim(addr, "[]")
	}
	return host
}

func errLimit(name, what string, wait time.Duration) *kv.Error {
	e := kv.NotApplied(kv.CodeOverloaded, "%s has reached this node's limit of %s; retry after the seconds in Retry-After", name, what)
	e.RetryAfter = wait
	return e
}
