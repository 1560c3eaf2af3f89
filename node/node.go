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
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/settkv/sett/backup/schedule"
	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/consensus"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/httpapi"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/peer"
	"github.com/settkv/sett/raftstore"
	"github.com/settkv/sett/replica"
	"github.com/settkv/sett/snapshot"
)

// Options configure a node in addition to its config.Config. Only Logger is required.
type Options struct {
	Logger  *slog.Logger
	Version string
	// Exit, if not nil, is called when the node has failed, before the process can do anything else. It should end the
	// process. The next start reads the disk again.
	Exit func(error)

	// Settings for clusters within a test process: the Raft timeouts (0: the defaults), the timing of membership, the
	// network (nil: TCP) and the wall clock.
	HeartbeatTimeout time.Duration
	Timing           cluster.Timing
	Network          Network
	WallClock        func() time.Time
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

	folder   *folder
	identity identity
	trust    *tls.Config         // between nodes; nil without a cluster secret
	gossip   [][]byte            // keys of gossip
	recovery [][sha256.Size]byte // hashes of the recovery tokens
	keys     [][]byte            // encrypt everything that holds data of clients; the first is current, the others are former ones

	state     *cluster.State
	logs      *raftstore.Store
	store     *snapshot.Store
	fsm       *fsm.FSM
	network   Network
	port      *peer.Port // to other nodes
	consensus *consensus.Consensus
	cluster   *cluster.Cluster
	replica   atomic.Pointer[replica.Replica] // nil until the node is assembled; consensus runs earlier
	backups   *schedule.Schedule              // nil without backup-target
	http      *httpapi.Server
	clientTLS *clientTLS // nil if clients use plain text
	audit     *auditFile // nil without an audit log
	auditLog  *slog.Logger
	metrics   *metrics
	wg        sync.WaitGroup

	fatalOnce sync.Once
	fatalErr  atomic.Pointer[error]
	done      chan struct{}

	stopOnce sync.Once
	stopErr  error

	httpAddr, raftAddr string // the advertised addresses
}

// Open starts a node and returns once it listens. The node may not be ready yet. ctx bounds only the start. If Open
// fails, it stops all parts again.
func Open(ctx context.Context, cfg config.Config, opts Options) (*Node, error) {
	n := &Node{cfg: cfg, opts: opts, log: opts.Logger.With("id", cfg.ID), done: make(chan struct{})}
	if err := n.open(ctx); err != nil {
		n.abort()
		return nil, err
	}
	return n, nil
}

// RecoveryToken returns the token that may do everything in a cluster with this secret.
func RecoveryToken(secret []byte) (string, error) { return peer.RecoveryToken(secret) }

func (n *Node) open(ctx context.Context) (err error) {
	if err := checkFormat(n.cfg.DataDir); err != nil {
		return err
	}
	if n.folder, err = openFolder(n.cfg.DataDir); err != nil {
		return err
	}
	if n.keys, err = config.ReadKeyFile(n.cfg.Badger.EncryptionKeyFile); err != nil {
		return err
	}
	secrets, err := n.cfg.Secrets()
	if err != nil {
		return err
	}
	for _, s := range secrets {
		token, err := RecoveryToken(s)
		if err != nil {
			return err
		}
		n.recovery = append(n.recovery, kv.HashToken(token))
	}
	if n.trust, err = peer.Trust(secrets); err != nil {
		return err
	}
	if n.gossip, err = peer.GossipKeys(secrets); err != nil {
		return err
	}
	if n.clientTLS, err = openClientTLS(n.cfg.TLS, n.log); err != nil {
		return err
	}
	if err := n.openAudit(); err != nil {
		return err
	}
	backups, err := n.openTarget()
	if err != nil {
		return err
	}
	conns, err := n.maxConns()
	if err != nil {
		return err
	}
	if n.identity, err = n.folder.identify(n.cfg.ID); err != nil && !isDamage(err) { // reopen finds damage again
		return err
	}
	crashed, machineCrashed, err := n.folder.lastRun()
	if err != nil {
		return err
	}
	if crashed {
		n.log.Warn("the last run of this node did not end in order; recovering", "machine_crashed", machineCrashed)
	}
	registry := prometheus.NewRegistry()
	n.metrics = newMetrics(n, registry)

	if n.network = n.opts.Network; n.network == nil {
		n.network = &tcpNetwork{net.Dialer{Timeout: 2 * time.Second, KeepAlive: 15 * time.Second}}
	}
	// Listen first, so that a port in use is found before anything on disk changes.
	ports, err := n.listen()
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			ports.close()
		}
	}()
	// After damage, all data is verified, which can take minutes. That happens in settleDoubt, which answers the probes
	// meanwhile.
	if err = n.folder.metDamage(); err == nil {
		err = n.reopen(ctx)
	}
	if isDamage(err) {
		n.closeStores()
		_ = ports.raft.Close() // until settleDoubt returns, the other nodes must see this server as dead
		if err = n.settleDoubt(ctx, err, ports.http); err != nil {
			return err
		}
		ports, err = n.listen()
	}
	if err != nil {
		return err
	}
	if err := n.folder.markRunning(); err != nil {
		return err
	}
	n.port = peer.Open(peer.Config{
		ServerID: n.identity.ServerID, ClusterID: n.state.ClusterID, Listener: ports.raft, Addr: n.raftAddr,
		Dial: n.network.DialContext, TLS: n.trust, Logger: n.log.With("component", "peer"),
	})
	n.consensus, err = consensus.Open(consensus.Config{
		ServerID: n.identity.ServerID, Streams: n.port.Streams(peer.Raft),
		Logs: n.logs.Logs(), Stable: n.logs.Stable(), Snapshots: n.store.Raft(), FSM: fsm.RaftFSM{FSM: n.fsm},
		Envelope: n.fsm, LeaderCommand: n.leaderCommand, Resolve: n.resolve,
		HeartbeatTimeout: n.opts.HeartbeatTimeout,
		SnapshotInterval: n.cfg.SnapshotInterval, SnapshotThreshold: n.cfg.SnapshotThreshold,
		SnapshotThresholdBytes: n.cfg.SnapshotThresholdBytes, TrailingLogsBytes: n.cfg.TrailingLogsBytes,
		// The newest entry always stays, so 1 keeps as much as 0, which consensus takes for its default.
		TrailingLogs: max(n.cfg.TrailingLogs, 1),
		InstallRate:  n.cfg.InstallRate, DiskFull: disk{n}.Full,
		// A snapshot's label and its data are in one folder. fsm.Open has checked that the data covers the newest snapshot.
		NoSnapshotRestoreOnStart: true,
		MaxInflightBytes:         n.cfg.MaxInflightBytes, Logger: n.log,
		OnLeadership: func(leads bool, term uint64) { n.replica.Load().Leadership(leads, term) }, OnFatal: n.fatal, Registerer: registry,
	})
	if err != nil {
		return err
	}
	cc := n.clusterConfig()
	cc.ServerID, cc.RaftAddr, cc.HTTPAddr, cc.Port = n.identity.ServerID, n.raftAddr, n.httpAddr, n.port
	cc.State, cc.Consensus, cc.Directory = n.state, n.consensus, directory{n.fsm, n.consensus}
	cc.Status = n.peerStatus
	c, err := cluster.Open(ctx, cc)
	if err != nil {
		return err
	}
	n.cluster = c
	memory := budget.New(n.cfg.MaxInflightBytes)
	store := replica.Open(replica.Config{
		ID: n.cfg.ID, ServerID: n.identity.ServerID, Version: n.opts.Version, ClusterName: n.cfg.ClusterName, Settings: n.ownSettings(),
		RecoveryTokens: n.recovery, ScrubInterval: n.cfg.ScrubInterval, FSM: n.fsm, Consensus: n.consensus, Cluster: c, Port: n.port, Disk: disk{n}, Budget: memory,
		OnFatal: n.fatal, WallClock: n.opts.WallClock, Logger: n.log,
	})
	n.replica.Store(store)
	if backups != nil {
		n.scheduleBackups(backups, registry)
	}
	n.http = httpapi.New(httpapi.Config{
		ID: n.cfg.ID, Store: store, Login: func(ctx context.Context, token string) (httpapi.Session, error) { return store.Session(ctx, token) }, TLS: n.clientTLS.server(), Metrics: registry, Logger: n.log.With("component", "http"), Version: n.opts.Version,
		MaxInflightBytes: n.cfg.MaxInflightBytes, Budget: memory, MaxConns: conns, SlowRequest: n.cfg.SlowRequest, Audit: n.auditLog, HashAuditKeys: n.cfg.AuditKeys == config.AuditHash,
		AllowedHosts: n.cfg.AllowedHosts, CORSOrigins: n.cfg.CORSOrigins,
		Limits: httpapi.Limits{Requests: int64(n.cfg.LimitRequests), Bytes: n.cfg.LimitBytes, Watches: n.cfg.LimitWatches, Connections: n.cfg.LimitConnections},
	})
	n.wg.Go(func() {
		if err := n.http.Serve(ports.http); err != nil && !errors.Is(err, http.ErrServerClosed) {
			n.fatal(fmt.Errorf("serve http: %w", err))
		}
	})
	n.clientTLS.follow()
	n.log.Info("node started", "version", n.opts.Version, "server_id", n.identity.ServerID, "http", n.httpAddr,
		"raft", n.raftAddr, "gossip", c.GossipAddr(), "data_dir", n.cfg.DataDir, "revision", n.fsm.Info().Revision)
	return nil
}

// listeners accept the connections of clients and of other nodes.
type listeners struct{ http, raft net.Listener }

// close closes both listeners. It may be called after their servers have closed them.
func (l listeners) close() {
	if l.raft != nil {
		_ = l.http.Close()
		_ = l.raft.Close()
	}
}

func (n *Node) listen() (l listeners, err error) {
	if l.http, err = n.network.Listen(n.cfg.HTTPAddr); err != nil {
		return listeners{}, fmt.Errorf("listen on http-addr: %w: free the port, or choose another http-addr", err)
	}
	n.httpAddr = withPort(n.cfg.HTTPAdvertise, l.http.Addr())
	if l.raft, err = n.network.Listen(n.cfg.RaftAddr); err != nil {
		_ = l.http.Close()
		return listeners{}, fmt.Errorf("listen on raft-addr: %w: free the port, or choose another raft-addr", err)
	}
	n.raftAddr = withPort(cmp.Or(n.cfg.RaftAdvertise, l.raft.Addr().String()), l.raft.Addr())
	return l, nil
}

// clusterConfig returns the part of the configuration that needs no stores.
func (n *Node) clusterConfig() cluster.Config {
	return cluster.Config{
		Name: n.cfg.ID, Version: n.opts.Version, ClusterName: n.cfg.ClusterName,
		GossipAddr: n.cfg.GossipAddr, GossipAdvertise: n.cfg.GossipAdvertise, GossipKeys: n.gossip,
		Join: n.cfg.Join, BootstrapExpect: n.cfg.BootstrapExpect, Nonvoter: n.cfg.Nonvoter, ReplaceAfter: n.cfg.ReplaceAfter,
		RemoveDeadAfter: n.cfg.RemoveDeadAfter, Timing: n.opts.Timing, WallClock: n.opts.WallClock, Logger: n.log.With("component", "cluster"),
	}
}

// resolve returns the address of a server to consensus. It finds none until gossip runs, which starts after consensus.
func (n *Node) resolve(serverID string) (string, bool) {
	if n.replica.Load() == nil {
		return "", false
	}
	return n.cluster.Resolve(serverID)
}

var errStarting = errors.New("this node is still starting")

func (n *Node) leaderCommand(ctx context.Context, _ uint64) ([]byte, error) {
	if r := n.replica.Load(); r != nil {
		return r.LeaderCommand(ctx)
	}
	return nil, errStarting
}

// fatal ends the node. Nothing is acknowledged afterwards, and the process must exit.
//
// Invariant (doubt destroys nothing): fatal leaves the data as it is, even if err reports damage. The next start then
// verifies all data.
func (n *Node) fatal(err error) {
	n.fatalOnce.Do(func() {
		n.fatalErr.Store(&err)
		n.log.Error("this node stops", "error", err)
		if errors.Is(err, replica.ErrDiverged) {
			n.logErr("record that the data differs", files.Replace(n.folder.path(divergedName), []byte(err.Error()+"\n")))
		} else if isDamage(err) {
			text := err.Error()
			if len(n.keys) > 0 { // the error may name a client's key
				text = "the node's log of that time has the details"
			}
			n.logErr("record that the data must be verified", files.Replace(n.folder.path(verifyName), []byte(text+"\n")))
		}
		if n.opts.Exit != nil {
			n.opts.Exit(err)
		}
		if r := n.replica.Load(); r != nil {
			r.Stop(&kv.Error{Code: kv.CodeNotReady, Msg: "this node is stopping after a failure; ask another node", Err: err, Final: true})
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
	store := n.replica.Load()
	store.Drain(ctx)
	hctx, cancel := context.WithTimeout(ctx, httpTimeout)
	n.logErr("finish all requests in time", n.http.Shutdown(hctx))
	cancel()
	errs := []error{n.http.Close()}
	n.closeBackups()
	n.clientTLS.close()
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
	n.wg.Wait()
	n.fsm.Close()
	errs = append(errs, n.store.Close(), n.logs.Close())
	err := errors.Join(errs...)
	if err == nil && n.Err() == nil {
		err = n.folder.unmarkRunning()
		if n.cfg.Badger.MemoryMode {
			n.leaveMemory()
		}
	}
	return errors.Join(err, n.folder.close())
}

// abort stops the parts that a failed Open has started.
func (n *Node) abort() {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	store := n.replica.Load()
	if n.http != nil {
		n.http.Close()
	}
	n.closeBackups()
	n.clientTLS.close()
	if store != nil {
		store.Close()
	}
	if n.consensus != nil {
		n.logErr("stop consensus", n.consensus.Shutdown(ctx))
	}
	if n.cluster != nil {
		n.logErr("stop gossip", n.cluster.Close())
	}
	if n.port != nil {
		n.logErr("close raft-addr", n.port.Close())
	}
	if store != nil {
		store.Wait()
	}
	n.wg.Wait()
	n.closeStores()
	if n.folder != nil {
		// abort leaves a marker in place. Only a shutdown in order removes it.
		n.logErr("unlock the data folder", n.folder.close())
	}
}

func (n *Node) logErr(what string, err error) {
	if err != nil {
		n.log.Warn("could not "+what, "error", err)
	}
}

// withPort replaces port 0 in an advertised address by the port that was bound.
func withPort(advertise string, bound net.Addr) string {
	host, ok := strings.CutSuffix(advertise, ":0")
	if !ok {
		return advertise
	}
	_, port, err := net.SplitHostPort(bound.String())
	if err != nil {
		return advertise
	}
	return host + ":" + port
}
