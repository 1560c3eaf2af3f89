//go:build linux

package soak

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/wire"
)

const (
	// readyFor is how long a node must stay ready before it has to serve.
	readyFor = 30 * time.Second
	// bigPacket matches the packets that a link with a wrong MTU drops.
	bigPacket = "meta length gt 1400"
)

// dropBigPackets drops the big packets to a node, from it, or both. Heartbeats pass, and entries don't.
func (r *run) dropBigPackets(ctx context.Context, t target) (ending, error) {
	others := r.othersThan(t.nodes[0], t.rng)
	others = oneOf(t.rng, others, others, others[:1])
	ways := oneOf(t.rng, waysFrom(others, t.nodes), waysFrom(t.nodes, others), bothWays(t.nodes, others))
	return r.cutAndJudge(ctx, t, ways, bigPacket)
}

// openOneWay keeps a node from connecting to one other node or to all. They can still connect to it.
func (r *run) openOneWay(ctx context.Context, t target) (ending, error) {
	others := r.othersThan(t.nodes[0], t.rng)
	return r.cutAndJudge(ctx, t, waysFrom(t.nodes, oneOf(t.rng, others, others[:1])), "")
}

// cutAndJudge is cut, and then checks what the nodes say about their health.
func (r *run) cutAndJudge(ctx context.Context, t target, ways []way, only string) (ending, error) {
	for _, w := range ways {
		r.say("    from %s to %s", w.from.ID, w.to.ID)
	}
	end, err := r.cut(ways, only)
	if err != nil {
		return nil, err
	}
	for _, n := range r.nodes {
		_ = n.writesBig(ctx) // it fails on a node behind the cut
	}
	ready := r.stayReady(ctx)
	r.say("    ready for %v: %s", readyFor, names(ready))
	for _, n := range ready {
		err = errors.Join(err, r.servesWhileReady(ctx, n))
	}
	if err == nil {
		err = r.checkMargin(ctx, t)
	}
	return r.doubt(r.voters, end), err
}

// writesBig writes a value that needs several packets.
func (n *node) writesBig(ctx context.Context) error {
	value := strings.Repeat(rand.Text(), 800)
	_, err := call(ctx, http.MethodPut, n.URL+"/v1/kv/"+loosePrefix+"big?timeout=1s", []byte(value))
	return err
}

// stayReady returns the nodes that pass every probe for readyFor.
func (r *run) stayReady(ctx context.Context) []*node {
	period, cancel := r.clock.within(ctx, readyFor)
	defer cancel()
	ready := slices.Clone(r.nodes)
	for wait.For(period, 500*time.Millisecond) {
		ready = slices.DeleteFunc(ready, func(n *node) bool { return n.ready(ctx) != nil })
	}
	return ready
}

// servesWhileReady returns an error if a node remains ready, and serves no linearizable read.
func (r *run) servesWhileReady(ctx context.Context, n *node) error {
	attempts, cancel := r.clock.within(ctx, r.serveWithin)
	defer cancel()
	err := retry(attempts, "a read", func(ctx context.Context) error {
		_, err := call(ctx, http.MethodGet, n.URL+"/v1/kv?timeout=5s&prefix="+loosePrefix+n.ID, nil)
		return err
	})
	if err != nil && n.ready(ctx) == nil {
		return fmt.Errorf("%s has been ready for %v, but does not serve: %w", n.ID, readyFor, err)
	}
	return nil
}

// checkMargin kills as many voters as any node says may fail, and checks that the others commit. It kills the leader
// first, and spares the victim of the cut.
func (r *run) checkMargin(ctx context.Context, t target) error {
	mayFail, leader := 0, ""
	for _, n := range r.nodes {
		var view wire.ClusterWithHealth
		body, err := call(ctx, http.MethodGet, n.URL+"/v1/cluster?health=1", nil)
		if err == nil && json.Unmarshal(body, &view) == nil && view.Health != nil && view.Health.Margin != nil {
			mayFail, leader = max(mayFail, view.Health.Margin.MayFail), view.Leader
		}
	}
	others := r.othersThan(t.nodes[0], t.rng)
	if i := slices.IndexFunc(others, func(n *node) bool { return n.ID == leader }); i > 0 {
		others[0], others[i] = others[i], others[0]
	}
	killed, left := others[:mayFail], slices.Concat(others[mayFail:], t.nodes)
	r.say("    %d may fail; killing: %s", mayFail, names(killed))
	restart := takeDown(killed, syscall.SIGKILL)
	attempts, cancel := r.clock.within(ctx, readyFor) // the victim may win the election, and has to resign
	defer cancel()
	try := 0
	err := retry(attempts, "a big write", func(ctx context.Context) error {
		try++
		return left[try%len(left)].writesBig(ctx)
	})
	if err != nil {
		return fmt.Errorf("%d voters may fail, but %s commit nothing: %w", mayFail, names(left), err)
	}
	_, err = restart(ctx)
	return err
}
