package node

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/cluster/consensus"
	"github.com/settkv/sett/cluster/formation"
	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/cluster/standby"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/httpapi"
	"github.com/settkv/sett/httpapi/etcdapi"
	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/httpapi/tracing"
	"github.com/settkv/sett/internal/access"
	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/raftstore"
	"github.com/settkv/sett/snapshot"
	"github.com/settkv/sett/snapshot/schedule"
)

// Options configure a node in addition to its config.Config. The zero value is valid.
type Options struct {
	// Logger defaults to slog.Default().
	Logger  *slog.Logger
	Version string
	// Exit, if not nil, is called when the node has failed, before the process can do anything else. It should end the
	// process. The next start reads the disk again.
	Exit func(error)
	// Traces makes the node export traces as the OTEL_* variables of the process say. Without an endpoint there, it has no effect.
	Traces bool

	// Settings for clusters within a test process: the Raft timeouts (0: the defaults), the timing of membership, the
	// network (nil: TCP) and the wall clock.
	HeartbeatTimeout time.Duration
	Timing           cluster.Timing
	Network          Network
	WallClock        func() time.Time
	// PeerTLS, if not nil, replaces the TLS of the cluster secret between nodes.
	PeerTLS *tls.Config
	// PeerCertFile may name the certificate of PeerTLS, so that the node reports when it ends.
	PeerCertFile string
	// ClientURL, if not empty, leads to etcd-addr. The node advertises it for both APIs.
	ClientURL string
	// Login has etcd's options for passwords and logins.
	Login access.LoginConfig
	// ClusterToken, if not empty, is etcd's --initial-cluster-token. See formation.Settings.
	ClusterToken string
	// Members, if not empty, lists the members of a new cluster. See formation.Settings.
	Members []roster.ListedMember
	// SteadyFor is how long a quorum must have been connected before etcd's API adds or removes a member.
	SteadyFor time.Duration
	// LoginsGuardRoster makes this node, as the leader, admit only nodes that an administrator has named. It counts while
	// access control is on and the node has no cluster secret.
	LoginsGuardRoster bool
	// KeepsAddr, if not nil, reports whether a member advertises the address that its data has for it, instead of
	// raft-advertise. It counts only if gossip travels through raft-addr.
	KeepsAddr func(stored string) bool
	// PlainPeers lets the node dial those nodes in plain text that have no TLS. See peer.Config.DialPlain.
	PlainPeers bool
	// Listeners replace Network.Listen for the settings that are their keys, such as "etcd-addr".
	Listeners map[string]func() (net.Listener, error)
	// Ports describes the sockets of Listeners, for the findings about open ports.
	Ports []health.Port
	// SharedDataDir lets a new node use a data directory in which other programs keep files.
	SharedDataDir bool
	// Takeover, if not nil, keeps clients out until the cluster has the data of etcd.
	Takeover *Takeover
	// EtcdHosts gives allowed-hosts the meaning of etcd's --host-whitelist: the only names, or all names if it is empty.
	EtcdHosts bool
	// Etcd has etcd's options for etcd-addr.
	Etcd etcdapi.Options
	// Phase, if not nil, is called when storage work of a phase begins and when it ends (see sett_phase_seconds). It may block, to
	// simulate a slow disk.
	Phase func(phase string, begin bool)
}

// Network connects a node to its clients and to other nodes. Gossip uses its own network.
type Network interface {
	Listen(bind string) (net.Listener, error)
	DialContext(ctx context.Context, network, addr string) (net.Conn, error)
}

type tcpNetwork struct{ net.Dialer }

func (*tcpNetwork) Listen(bind string) (net.Listener, error) { return net.Listen("tcp", bind) }

// Node is a running node. Its methods are safe for concurrent use.
type Node struct {
	cfg  config.Config
	opts Options
	log  *slog.Logger

	serves   bool // false in an offline command
	dir      *dataDir
	identity identity
	trust    *tls.Config         // between nodes; nil without a cluster secret
	gossip   [][]byte            // keys of gossip
	recovery [][sha256.Size]byte // hashes of the recovery tokens
	keys     [][]byte            // encrypt everything that holds data of clients; the first is current, the others are former ones

	state     *formation.State
	logs      *raftstore.Store
	store     *snapshot.Store
	fsm       *fsm.FSM
	network   Network
	port      *peer.Port // to other nodes
	consensus *consensus.Consensus
	cluster   *cluster.Cluster
	replica   atomic.Pointer[replica.Replica] // nil until the node is assembled; consensus runs earlier
	assembled chan struct{}                   // closed once replica is set
	backups   *schedule.Schedule              // nil without backup-target
	monitor   *backupMonitor                  // of the backups
	volumes   health.Volumes
	// targetInData is set if the backup target lies in the data directory.
	targetInData bool
	standby      *standby.Service
	follower     *standby.Follower
	http         *httpapi.Server
	etcd         *etcdapi.Server // nil without etcd-addr
	probes       probes
	clientTLS    *clientTLS      // nil if clients use plain text
	traces       *tracing.Tracer // nil without traces
	audit        *auditFile      // nil without an audit log
	auditLog     *slog.Logger
	metrics      *metrics
	stopLoops    context.CancelFunc // ends the loops of startLoops
	wg           sync.WaitGroup

	queueMetric *queueMetric

	fatalOnce sync.Once
	fatalErr  atomic.Pointer[error]
	done      chan struct{}

	restart    chan struct{}
	restarting atomic.Bool // restart is closed

	tokenEnds atomic.Pointer[tokenEnds]

	stopOnce sync.Once
	stopErr  error

	httpAddr, raftAddr, etcdAddr string // the advertised addresses
	exposed                      string // the result of exposedPort
}

// Open starts a node and returns once it listens. The node may not be ready yet. ctx bounds only the start. If Open
// fails, it stops all parts again. Zero fields of cfg get their defaults; see config.Complete.
func Open(ctx context.Context, cfg config.Config, opts Options) (*Node, error) {
	cfg, opts, err := complete(cfg, opts)
	if err != nil {
		return nil, err
	}
	n := &Node{cfg: cfg, opts: opts, log: opts.Logger.With("id", cfg.ID), network: opts.Network, metrics: newMetrics()}
	n.done, n.restart = make(chan struct{}), make(chan struct{})
	n.assembled = make(chan struct{})
	if n.network == nil {
		n.network = &tcpNetwork{net.Dialer{Timeout: 2 * time.Second, KeepAlive: 15 * time.Second}}
	}
	if err := n.open(ctx); err != nil {
		n.abort()
		return nil, adviseOwner(err, cfg.DataDir)
	}
	return n, nil
}

// WaitReady blocks until the node serves reads and writes, as /readyz reports it. If ctx ends or the node stops first,
// the error says why the node is not ready. It does not wait for the tokens that a node beyond loopback needs.
func (n *Node) WaitReady(ctx context.Context) error {
	for {
		checks := n.Ready()
		i := slices.IndexFunc(checks, func(c kv.Check) bool { return !c.OK })
		if i < 0 {
			return nil
		}
		if checks[i].Name == "running" || checks[i].Name == gate.CheckAccess || !wait.For(ctx, 20*time.Millisecond) {
			return &kv.Error{Code: kv.CodeNotReady, Msg: checks[i].Detail, Err: cmp.Or(n.Err(), ctx.Err())}
		}
	}
}

// RecoveryToken returns the token that may do everything in a cluster with this secret.
func RecoveryToken(secret []byte) (string, error) { return peer.RecoveryToken(secret) }

// fatal ends the node. Nothing is acknowledged afterwards, and the process must exit.
//
// Invariant (errors destroy nothing): fatal leaves the data as it is, even if err reports corruption. The next start then
// verifies all data.
func (n *Node) fatal(err error) {
	n.fatalOnce.Do(func() {
		err = cmp.Or(n.dir.checkPlace(), err) // other files look like corruption, and must get no marker
		if errors.Is(err, kv.ErrLostWrites) {
			err = n.keepLostWrites(err)
		}
		n.fatalErr.Store(&err)
		n.log.Error("this node has failed and is stopping", "error", err)
		if errors.Is(err, replica.ErrDiverged) {
			n.logErr("record that the data differs", files.Replace(n.dir.path(divergedName), []byte(err.Error()+"\n")))
		} else if isCorruption(err) {
			text := err.Error()
			if len(n.keys) > 0 { // the error may name a client's key
				text = "see the node's log for details"
			}
			n.logErr("record that the data must be verified", files.Replace(n.dir.path(verifyName), []byte(text+"\n")))
		}
		if n.opts.Exit != nil {
			n.opts.Exit(err)
		}
		if r := n.replica.Load(); r != nil {
			r.Stop(&kv.Error{Code: kv.CodeNotReady, Msg: "this node is stopping after a failure; retry on another node", Err: err, Final: true})
		}
		close(n.done)
	})
}

// Done is closed when the node has failed. Err then returns the reason, and the process should exit at once, without
// Shutdown.
func (n *Node) Done() <-chan struct{} { return n.done }

// Err returns the error that ended the node, or nil.
func (n *Node) Err() error {
	if e := n.fatalErr.Load(); e != nil {
		return *e
	}
	return nil
}

// HTTPAddr returns the advertised address of the HTTP API.
func (n *Node) HTTPAddr() string { return n.httpAddr }

// ServerID returns this server's identity in the Raft configuration.
func (n *Node) ServerID() string { return n.identity.ServerID }

// GossipAddr returns the advertised gossip address.
func (n *Node) GossipAddr() string { return n.cluster.GossipAddr() }

// Discovery says where the node's setting join leads.
func (n *Node) Discovery() *kv.Discovery { return n.cluster.Discovery() }

// FSM returns the node's state machine, for tests and tools in this process.
func (n *Node) FSM() *fsm.FSM { return n.fsm }

// Replica returns the node's store, for tests and tools in this process.
func (n *Node) Replica() *replica.Replica { return n.replica.Load() }

// Consensus returns the node's consensus layer, for tests and tools in this process.
func (n *Node) Consensus() *consensus.Consensus { return n.consensus }

// Shutdown stops the node in order: not ready, no new proposals, finish those in flight, hand leadership over, stop HTTP,
// raft, gossip, state machine, log store. Each step is bounded by ctx. It is idempotent.
//
// Leadership moves before the HTTP server stops, so that requests that wait for a leader can still be finished.
func (n *Node) Shutdown(ctx context.Context) error {
	n.stopOnce.Do(func() { n.stopErr = n.shutdown(ctx) })
	return n.stopErr
}

const (
	httpTimeout = 5 * time.Second
	raftTimeout = 8 * time.Second
)

func (n *Node) shutdown(ctx context.Context) error {
	n.log.Info("node stops")
	n.stopLoops()
	if err := n.dir.checkPlace(); err != nil {
		n.fatal(err)
		return err
	}
	n.showNotReady(health.Stopping.Of())
	defer n.probes.close()
	defer n.traces.Close() // last, so that a dead collector delays nothing else
	store := n.replica.Load()
	store.Drain(ctx)
	hctx, cancel := context.WithTimeout(ctx, httpTimeout)
	n.logErr("finish all requests in time", n.stopClients(hctx))
	cancel()
	errs := []error{n.http.Close()}
	n.follower.Stop()
	n.closeBackups()
	store.Close()
	// raft has a time limit of its own, because it must stop before its stores close, however long the earlier steps
	// took.
	rctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), raftTimeout)
	defer cancel()
	if err := n.consensus.Shutdown(rctx); err != nil {
		// Invariant (orderly close): the databases close after raft. If raft doesn't stop, the process ends with open
		// databases, and the next start recovers them.
		return fmt.Errorf("raft did not stop, so the stores stay open: %w", err)
	}
	errs = append(errs, n.cluster.Close(), n.port.Close())
	store.Wait()
	n.follower.Wait()
	n.wg.Wait()
	n.fsm.Close()
	errs = append(errs, n.store.Close(), n.logs.Close())
	err := errors.Join(errs...)
	if err == nil && n.Err() == nil {
		n.logErr("stamp the data directory", n.dir.stamp())
		err = n.dir.unmarkRunning()
		if n.cfg.Badger.MemoryMode {
			n.leaveMemory()
		}
		err = errors.Join(err, n.deleteOutdated(ctx))
	}
	return errors.Join(err, n.dir.close())
}

// abort stops the parts that a failed Open has started. The start of gossip is the last step that can fail.
func (n *Node) abort() {
	defer n.probes.close()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if n.consensus != nil {
		n.logErr("stop consensus", n.consensus.Shutdown(ctx))
	}
	if n.port != nil {
		n.logErr("close raft-addr", n.port.Close())
	}
	n.closeStores()
	if n.dir != nil {
		// abort leaves a marker in place. Only a clean shutdown removes it.
		n.logErr("unlock the data directory", n.dir.close())
	}
}

func (n *Node) logErr(what string, err error) {
	if err != nil {
		n.log.Warn("could not "+what, "error", err)
	}
}
