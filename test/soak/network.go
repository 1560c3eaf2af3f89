//go:build linux

package soak

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/procs"
)

// way is the connections that one node makes to another, and its gossip to that node.
type way struct{ from, to *node }

// waysFrom returns the ways from each of some nodes to each of others.
func waysFrom(some, others []*node) (ways []way) {
	for _, from := range some {
		for _, to := range others {
			if from != to {
				ways = append(ways, way{from, to})
			}
		}
	}
	return ways
}

// bothWays returns the ways between two groups of nodes.
func bothWays(some, others []*node) []way {
	return append(waysFrom(some, others), waysFrom(others, some)...)
}

// othersThan returns the voters other than n, in random order.
func (r *run) othersThan(n *node, rng *rand.Rand) []*node {
	others := slices.DeleteFunc(slices.Clone(r.nodes), func(other *node) bool { return other == n })
	rng.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	return others
}

// partition drops the packets between a node and the other nodes. Clients still reach all nodes, so that a deposed leader
// gets the chance to serve old data.
func (r *run) partition(_ context.Context, t target) (ending, error) {
	return r.cut(bothWays(t.nodes, r.everyNode()), "")
}

// cutLink drops the packets between two nodes, or only those on one way. Both still reach the other nodes. If one of
// them leads, the other can't serve.
func (r *run) cutLink(_ context.Context, t target) (ending, error) {
	ways := bothWays(t.nodes, r.othersThan(t.nodes[0], t.rng)[:1])
	ways = oneOf(t.rng, ways, ways, ways[:1], ways[1:])
	for _, w := range ways {
		r.say("    from %s to %s", w.from.ID, w.to.ID)
	}
	end, err := r.cut(ways, "")
	return r.doubt(1, end), err
}

// holdPackets holds the packets of half of the connections between a node and the others, chosen by their ports. Later
// messages overtake them on other connections, and TCP delivers them after the fault. No node has to serve meanwhile,
// because a leader may get its heartbeats through and nothing else.
func (r *run) holdPackets(_ context.Context, t target) (ending, error) {
	bit := oneOf(t.rng, 2, 4, 8) // Linux prefers even ports for connections
	end, err := r.cut(bothWays(t.nodes, r.everyNode()), fmt.Sprintf("tcp sport & %d == 0", bit))
	return r.doubt(r.voters, end), err
}

// doubt lets a number of healthy nodes fail to serve until a fault ends.
func (r *run) doubt(nodes int, end ending) ending {
	r.doubtful += nodes
	return func(ctx context.Context) (string, error) {
		r.doubtful -= nodes
		return end(ctx)
	}
}

// cut drops the packets on some ways. If only is not empty, it drops only those that match this expression of nft.
func (r *run) cut(ways []way, only string) (ending, error) {
	r.partitions++
	id := r.partitions
	var marks strings.Builder
	for _, w := range ways {
		fmt.Fprintf(&marks, "meta skgid %d %s th dport { %d, %d } meta mark set %d\n",
			w.from.GID, only, procs.Port(w.to.RaftAddr), procs.Port(w.to.GossipAddr), id)
	}
	if err := dropMarked(id, marks.String()); err != nil {
		return nil, err
	}
	return func(context.Context) (string, error) {
		packets, err := stopDropping(id)
		return counted(packets, "packets dropped"), err
	}, nil
}

// dropMarked drops the packets that the rules mark with id. It drops them on arrival, because the kernel would tell the sender
// about an earlier drop.
func dropMarked(id int, rules string) error {
	_, err := nft(fmt.Sprintf(`table ip cut%d {
		chain sent { type filter hook output priority 0; %s }
		chain received { type filter hook input priority 0; meta mark %[1]d counter drop; }
	}`, id, rules))
	return err
}

var packetCounter = regexp.MustCompile(`counter packets (\d+)`)

// stopDropping undoes dropMarked and returns the number of dropped packets.
func stopDropping(id int) (int, error) {
	rules, err := nft(fmt.Sprintf("list table ip cut%d", id))
	if err != nil {
		return 0, err
	}
	if _, err := nft(fmt.Sprintf("delete table ip cut%d", id)); err != nil {
		return 0, err
	}
	match := packetCounter.FindStringSubmatch(rules)
	if match == nil {
		return 0, fmt.Errorf("nft shows no counter in %q", rules)
	}
	return strconv.Atoi(match[1])
}

// tryFirewall returns the reason why partitions are impossible, or nil. Call it only in the run's own network namespace.
func tryFirewall() error {
	if err := dropMarked(1, "meta skgid 60000 th dport 1 meta mark set 1\n"); err != nil {
		return err
	}
	_, err := stopDropping(1)
	return err
}

func nft(script string) (string, error) {
	cmd := exec.Command("nft", "--file", "-")
	cmd.Stdin = strings.NewReader(script + "\n")
	return procs.Output(context.Background(), cmd)
}

// holdRequests holds all data that some clients send. They give up and retry, and their retries are held too. When the
// fault ends, new data passes at once, and the held data of each connection follows after a delay of its own. TCP does
// that after an outage, because each connection has its own time for the next retransmission.
func (r *run) holdRequests(_ context.Context, t target) (ending, error) {
	r.holdback.begin()
	return func(ctx context.Context) (string, error) {
		abandoned := r.holdback.end(ctx, t.rng, 1500*time.Millisecond)
		return counted(abandoned, "connections that delivered data after their client had given up"), nil
	}, nil
}

// holdback is a network between clients and nodes that can hold the clients' data. It is safe for concurrent use.
type holdback struct {
	mu      sync.Mutex
	holding bool
	held    []*lateConn
}

// dial connects through the network.
func (h *holdback) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &lateConn{Conn: conn, network: h}, nil
}

func (h *holdback) begin() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.holding = true
}

// holds reports whether the network holds data. It then remembers c for the delivery.
func (h *holdback) holds(c *lateConn) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.holding {
		h.held = append(h.held, c)
	}
	return h.holding
}

// end delivers the held data of each connection at a random moment, and blocks until all is delivered. It returns the
// number of connections that their clients had closed by then.
func (h *holdback) end(ctx context.Context, rng *rand.Rand, within time.Duration) (abandoned int) {
	h.mu.Lock()
	held := h.held
	h.holding, h.held = false, nil
	h.mu.Unlock()
	closed := make(chan bool)
	for _, c := range held {
		delay, linger := between(rng, 0, within), oneOf(rng, 0, within/10)
		go func() {
			wait.For(ctx, delay)
			closed <- c.deliver(ctx, linger)
		}()
	}
	for range held {
		if <-closed {
			abandoned++
		}
	}
	return abandoned
}

// lateConn is a client's connection through a holdback.
type lateConn struct {
	net.Conn
	network *holdback

	mu     sync.Mutex
	held   []byte
	closed bool
}

func (c *lateConn) Write(data []byte) (int, error) {
	c.mu.Lock()
	switch {
	case c.closed:
		c.mu.Unlock()
		return 0, net.ErrClosed
	case len(c.held) > 0 || len(data) > 0 && c.network.holds(c):
		c.held = append(c.held, data...)
		c.mu.Unlock()
		return len(data), nil
	}
	c.mu.Unlock()
	return c.Conn.Write(data)
}

// Close ends the connection for the client. The node learns of it only after the held data.
func (c *lateConn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	if len(c.held) > 0 {
		return c.SetReadDeadline(time.Now())
	}
	return c.Conn.Close()
}

// deliver sends the held data, and reports whether the client has closed the connection. If so, the node learns of that
// after linger.
func (c *lateConn) deliver(ctx context.Context, linger time.Duration) (closed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	// The node may be paused or gone. Its client then sees a broken connection.
	_ = c.SetWriteDeadline(time.Now().Add(time.Second))
	_, err := c.Conn.Write(c.held)
	_ = c.SetWriteDeadline(time.Time{}) // as above
	c.held = nil
	if c.closed {
		wait.For(ctx, linger)
	}
	if c.closed || err != nil {
		_ = c.Conn.Close() // as above
	}
	return c.closed && err == nil
}
