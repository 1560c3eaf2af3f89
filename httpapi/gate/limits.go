package gate

import (
	"maps"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/settkv/sett/kv"
)

// Limits bound what each token and each address may do on this node. All addresses of an IPv6 /64 count as one. Zero fields
// are no limits.
type Limits struct {
	Requests    int64 // a second
	Bytes       int64 // of requests and responses, a second
	Watches     int   // open ones
	Connections int   // open ones, for each address
}

const (
	// burstSeconds is how many seconds' worth of requests and bytes a client may use at once.
	burstSeconds = 2
	// maxClients is the number of clients beyond which idle ones are forgotten.
	maxClients = 10_000
)

// bucket is a token bucket that may be overdrawn, because the size of a response is known only at its end. The zero bucket
// is unlimited.
type bucket struct{ *rate.Limiter }

func newBucket(perSecond int64) bucket {
	if perSecond == 0 {
		return bucket{}
	}
	return bucket{rate.NewLimiter(rate.Limit(perSecond), int(burstSeconds*perSecond))}
}

// take takes n, or gives -n back. Calls must not overlap.
func (b bucket) take(now time.Time, n int) {
	if b.Limiter == nil {
		return
	}
	if burst := b.Burst(); n > burst { // a Limiter lends at most its burst at once
		b.SetBurstAt(now, n)
		defer b.SetBurstAt(now, burst)
	}
	b.ReserveN(now, n)
}

// wait returns how long it takes until the bucket holds something.
func (b bucket) wait(now time.Time) time.Duration {
	if b.Limiter == nil {
		return 0
	}
	return time.Duration(max(0, 1-b.TokensAt(now)) / float64(b.Limit()) * float64(time.Second))
}

func (b bucket) full(now time.Time) bool {
	return b.Limiter == nil || b.TokensAt(now) >= float64(b.Burst())
}

// client is the usage of a token or an address.
type client struct {
	requests, bytes bucket
	streamed        bucket // apart from bytes, so that streams and other requests can't starve each other
	watches, conns  int
}

// clients applies Limits. The names of tokens and addresses can't be equal.
type clients struct {
	limits Limits

	mu    sync.Mutex
	all   map[string]*client
	swept time.Time // when idle clients were last forgotten
}

// atLocked returns the clients with these names.
func (c *clients) atLocked(now time.Time, names []string) []*client {
	if len(c.all)+len(names) > maxClients && now.Sub(c.swept) > time.Second {
		c.swept = now
		maps.DeleteFunc(c.all, func(_ string, u *client) bool {
			return u.watches == 0 && u.conns == 0 && u.requests.full(now) && u.bytes.full(now) && u.streamed.full(now)
		})
	}
	at := make([]*client, len(names))
	for i, name := range names {
		if c.all[name] == nil {
			c.all[name] = &client{requests: newBucket(c.limits.Requests), bytes: newBucket(c.limits.Bytes), streamed: newBucket(c.limits.Bytes)}
		}
		at[i] = c.all[name]
	}
	return at
}

// each calls f for the clients with these names, with the lock held.
func (c *clients) each(names []string, f func(u *client, now time.Time)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	for _, u := range c.atLocked(now, names) {
		f(u, now)
	}
}

// begin admits a request of one client.
func (c *clients) begin(name []string) (err error) {
	if c.limits.Requests == 0 && c.limits.Bytes == 0 {
		return nil
	}
	c.each(name, func(u *client, now time.Time) {
		if wait := u.requests.wait(now); wait > 0 {
			err = errLimit(name[0], "requests", wait)
		} else if wait := u.bytes.wait(now); wait > 0 {
			err = errLimit(name[0], "bytes", wait)
		} else {
			u.requests.take(now, 1)
		}
	})
	return err
}

// charge counts n bytes of a request or a response.
func (c *clients) charge(names []string, n int) {
	if c.limits.Bytes > 0 {
		c.each(names, func(u *client, now time.Time) { u.bytes.take(now, n) })
	}
}

// reserve counts n bytes of a stream, and returns when the stream may go on.
func (c *clients) reserve(names []string, n int) time.Time {
	var wait time.Duration
	c.each(names, func(u *client, now time.Time) {
		wait = max(wait, u.streamed.wait(now))
		u.streamed.take(now, n)
	})
	return time.Now().Add(wait)
}

// open adds one to a count of each of the clients until release is called, unless one of them has reached limit.
func (c *clients) open(names []string, what string, limit int, count func(*client) *int) (release func(), err *kv.Error) {
	if limit == 0 {
		return func() {}, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	at := c.atLocked(time.Now(), names)
	for i, u := range at {
		if *count(u) >= limit {
			return nil, errLimit(names[i], what, time.Second)
		}
	}
	for _, u := range at {
		*count(u)++
	}
	return func() { c.each(names, func(u *client, _ time.Time) { *count(u)-- }) }, nil
}

func errLimit(name, what string, wait time.Duration) *kv.Error {
	e := kv.NotApplied(kv.CodeOverloaded, "%s has reached this node's limit of %s; retry later", name, what)
	e.RetryAfter = wait
	return e
}

// Carry turns an admitted call into the envelope of other calls. Each of those counts for the limits by itself, so Carry gives
// back the envelope's request, and n of its bytes that they will count again.
// All of the calls must have arrived completely.
func (c *Call) Carry(n int) {
	c.carries, c.about.Arrived = true, time.Now()
	if l := c.g.cfg.Limits; l.Requests > 0 || l.Bytes > 0 {
		c.g.clients.each(c.names, func(u *client, now time.Time) {
			u.requests.take(now, -1)
			u.bytes.take(now, -n)
		})
	}
}
