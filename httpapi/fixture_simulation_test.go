package httpapi_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/faultnet"
	"github.com/settkv/sett/test/testnode"
)

// The addresses of a simulation. They exist only in memory.
const simulatedServer, simulatedClient = "127.0.0.1:1", "127.0.0.1:2"

// simulation is a fixture on the clock of testing/synctest and on a network in memory. The clock advances only while both
// the client and the server wait, so a stalled machine can't make a timeout expire.
type simulation struct {
	*fixture
	bridge  *bridge
	network *faultnet.Network
	client  *faultnet.Stream
}

// simulate runs scenario with a new server in front of n. The scenario must not call the methods of the fixture's store,
// because n runs outside of the simulation.
func simulate(t *testing.T, n *node.Node, scenario func(*testing.T, *simulation), change ...func(*Config)) {
	t.Helper()
	b := &bridge{calls: make(chan func()), done: make(chan struct{})}
	var worker sync.WaitGroup
	worker.Go(b.run)
	defer worker.Wait()
	defer close(b.calls)
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { <-time.After(time.Minute) }) // net/http waits a while before it closes some connections
		s := &simulation{bridge: b, network: faultnet.New(0)}
		s.fixture = fixtureOf(t, n, append([]func(*Config){b.install}, change...)...)
		s.client = s.open(t, simulatedClient)
		scenario(t, s)
	})
}

// open returns the access to the network for one address.
func (s *simulation) open(t *testing.T, addr string) *faultnet.Stream {
	t.Helper()
	stream, err := s.network.Listen(addr, addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = stream.Close() })
	return stream
}

// start serves the simulation at simulatedServer.
func (s *simulation) start(t *testing.T) { s.serve(t, s.open(t, simulatedServer)) }

func (s *simulation) serve(t *testing.T, l net.Listener) {
	t.Cleanup(func() { _ = s.srv.Close() }) // before l closes, which Serve would report
	go func() {
		if err := s.srv.Serve(l); err != nil {
			t.Errorf("serve: %v", err)
		}
	}()
	synctest.Wait()
}

// dial connects to the server. The connection has a deadline of 15 simulated seconds.
func (s *simulation) dial(t *testing.T) net.Conn {
	t.Helper()
	c, err := s.client.Dial(simulatedServer, 0)
	if err != nil {
		t.Fatal(err)
	}
	_ = c.SetDeadline(time.Now().Add(15 * time.Second)) // it never fails
	return c
}

// http2 returns a transport that reaches the server over HTTP/2.
func (s *simulation) http2() *http.Transport {
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	return &http.Transport{Protocols: &protocols, DialContext: s.client.DialContext}
}

// value returns the value of a key at the node, or the error of the read.
func (s *simulation) value(key string) string {
	it, _, err := s.bridge.Get(context.Background(), key, kv.ReadOptions{}, nil, new(request.Trace))
	if err != nil {
		return err.Error()
	}
	return string(it.Value)
}

// bridge is a store that calls the node from a goroutine outside of the simulation, because the node must not use a channel
// of the simulation. The simulated clock stands still during such a call. The hook onTxn runs inside the simulation.
type bridge struct {
	*store
	turn  sync.Mutex
	calls chan func()
	done  chan struct{}
}

func (b *bridge) install(c *Config) {
	b.store = c.Store.(*store)
	c.Store, c.Operations = b, b
}

func (b *bridge) run() {
	for call := range b.calls {
		call()
		b.done <- struct{}{}
	}
}

func (b *bridge) outside(call func()) {
	b.turn.Lock()
	defer b.turn.Unlock()
	b.calls <- call
	<-b.done
}

func (b *bridge) Now(context.Context) (now time.Time, err error) {
	b.outside(func() { now, err = b.store.Now(context.Background()) })
	return now, err
}

func (b *bridge) Begin(_ *replica.Call, t kv.Txn, w *request.Trace) replica.Write {
	return testnode.WriteFunc(func(ctx context.Context) (kv.TxnResult, error) { return b.Txn(ctx, t, w) })
}

func (b *bridge) Txn(ctx context.Context, t kv.Txn, w *request.Trace) (r kv.TxnResult, err error) {
	if b.onTxn != nil {
		if r, err = b.onTxn(ctx, t); !errors.Is(err, errGoOn) {
			return r, err
		}
	}
	b.outside(func() { r, err = b.session.Txn(context.Background(), t, w) })
	return r, err
}

func (b *bridge) Get(_ context.Context, key string, o kv.ReadOptions, admit request.Admit, w *request.Trace) (it kv.Item, rev kv.Revision, err error) {
	b.outside(func() { it, rev, err = b.session.Get(context.Background(), key, o, nil, w) })
	if err == nil && admit != nil {
		err = admit(len(it.Value))
	}
	return it, rev, err
}
