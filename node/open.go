package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/consensus"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/httpapi"
	"github.com/settkv/sett/internal/base/budget"
	"github.com/settkv/sett/internal/base/staged"
	"github.com/settkv/sett/internal/front/gate"
	"github.com/settkv/sett/internal/front/listener"
	"github.com/settkv/sett/internal/front/tracing"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/peer"
	"github.com/settkv/sett/replica"
)

// open starts the parts of the node, each after those that it needs.
func (n *Node) open(ctx context.Context) (err error) {
	if err := n.awaitListenNames(ctx, address{"probe-addr", n.cfg.ProbeAddr}); err != nil {
		return err
	}
	if n.clientTLS, err = openClientTLS(&n.cfg, n.log); err != nil {
		return err
	}
	if err := n.openProbes(); err != nil {
		return err
	}
	if err := checkFormat(n.cfg.DataDir); err != nil {
		return err
	}
	if n.dir, err = openDataDirWith(n.cfg.DataDir, n.opts); err != nil {
		return err
	}
	if err := n.dir.checkLostWrites(); err != nil {
		return err
	}
	if err := n.loadSecrets(); err != nil {
		return err
	}
	if err := n.openAudit(); err != nil {
		return err
	}
	backups, err := n.backupConfig()
	if err != nil {
		return err
	}
	conns, err := n.maxConns()
	if err != nil {
		return err
	}
	if err := n.identify(); err != nil {
		return err
	}
	if err := n.awaitListenNames(ctx, n.servedAddrs()...); err != nil {
		return err
	}
	ports, err := n.listenAndOpenStores(ctx)
	if err == nil {
		err = n.openConsensus(ports.raft)
	}
	if err == nil {
		err = n.openCluster(ctx)
	}
	if err != nil {
		ports.close()
		return err
	}
	// No step below may fail, because abort does not stop these parts.
	memory := budget.New(n.cfg.MaxInflightBytes)
	n.openReplica(memory)
	n.openBackups(backups)
	n.openTraces(ctx)
	n.registerState()
	n.serveClients(ports, conns, memory)
	n.probes.shown.Store(&httpapi.Probed{ID: n.cfg.ID, Health: started{n.replica.Load(), n.etcd}, Metrics: n.metrics.registry})
	n.startLoops()
	n.log.Info("node started", "version", n.opts.Version, "server_id", n.identity.ServerID, "http", n.httpAddr,
		"raft", n.raftAddr, "gossip", n.GossipAddr(), "data_dir", n.cfg.DataDir, "revision", n.fsm.Info().Revision)
	return nil
}

// startLoops starts the node's own background work, which stopLoops ends.
func (n *Node) startLoops() {
	var ctx context.Context
	ctx, n.stopLoops = context.WithCancel(context.Background())
	if n.clientTLS != nil {
		n.wg.Go(func() { n.clientTLS.follow(ctx) })
	}
	if n.opts.Network == nil {
		n.wg.Go(func() { n.watchRaftName(ctx) })
	}
}

// loadSecrets reads the encryption keys and the cluster secrets, and derives the node's credentials from the secrets.
func (n *Node) loadSecrets() (err error) {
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
	n.trust = cmp.Or(n.opts.PeerTLS, n.trust)
	n.gossip, err = peer.GossipKeys(secrets)
	return err
}

// identify reads or creates the node's identity, and logs a crash of the last run. It leaves a corrupt identity to reopen.
func (n *Node) identify() (err error) {
	if n.identity, err = n.dir.identify(n.cfg.ID); err != nil && !isCorruption(err) {
		return err
	}
	crashed, machineCrashed, err := n.dir.lastRun()
	if crashed {
		n.log.Warn("the last run of this node did not stop cleanly; recovering", "machine_crashed", machineCrashed)
	}
	return err
}

// listenAndOpenStores listens first, so that a port in use is found before the stores change. The caller closes ports, also
// after an error.
func (n *Node) listenAndOpenStores(ctx context.Context) (ports listeners, err error) {
	if ports, err = n.listen(); err != nil {
		return ports, err
	}
	// After corruption, all data is verified, which can take minutes. recoverCorruptData does that, and serves the probes meanwhile.
	if err = n.dir.recordedCorruption(); err == nil {
		err = n.reopen(ctx)
	}
	if isCorruption(err) {
		n.closeStores()
		listeners{raft: ports.raft, etcd: ports.etcd}.close() // until recoverCorruptData returns, others must see this server as dead
		if err = n.recoverCorruptData(ctx, err, ports.http); err == nil {
			ports, err = n.listen()
		}
	}
	if err != nil {
		return ports, err
	}
	return ports, n.dir.markRunning()
}

func (n *Node) openConsensus(l net.Listener) (err error) {
	n.port = peer.Open(peer.Config{
		ServerID: n.identity.ServerID, ClusterID: n.state.ClusterID, Listener: l, Addr: n.raftAddr, Waiting: n.waiting,
		Dial: n.network.DialContext, TLS: n.trust, DialPlain: n.opts.PlainPeers, Logger: n.log.With("component", "peer"),
	})
	n.consensus, err = consensus.Open(consensus.Config{
		ServerID: n.identity.ServerID, Streams: n.port.Streams(peer.Raft),
		Logs: n.logs.Logs(), Stable: n.logs.Stable(), Snapshots: n.store.Raft(), FSM: fsm.RaftFSM{FSM: n.fsm},
		Envelope: n.fsm, LeaderCommand: n.leaderCommand, FoundingCommands: n.foundingCommands, Resolve: n.resolve,
		HeartbeatTimeout: n.opts.HeartbeatTimeout,
		SnapshotInterval: n.cfg.SnapshotInterval, SnapshotThreshold: n.cfg.SnapshotThreshold,
		SnapshotThresholdBytes: n.cfg.SnapshotThresholdBytes, TrailingLogsBytes: n.cfg.TrailingLogsBytes,
		// consensus treats 0 as its default, so pass at least 1. That keeps no more log than 0 would, because the
		// newest entry always stays.
		TrailingLogs: max(n.cfg.TrailingLogs, 1),
		InstallRate:  n.cfg.InstallRate, DiskFull: disk{n}.Full,
		// A snapshot's label and its data are in one directory. fsm.Open has checked that the data covers the newest snapshot.
		NoSnapshotRestoreOnStart: true,
		AppliedIndex:             n.fsm.Info().Applied,
		MaxInflightBytes:         n.cfg.MaxInflightBytes, Logger: n.log, Registerer: n.metrics.registry,
		OnLeadership: func(leads bool, term uint64) { n.replica.Load().Leadership(leads, term) }, OnFatal: n.fatal,
		OnRoundTrip: n.noteRoundTrip,
	})
	return err
}

// waiting is peer.Config.Waiting.
func (n *Node) waiting() (name, httpAddr string) {
	if n.state.Started() && !n.state.Removed() {
		return "", ""
	}
	return n.cfg.ID, n.httpAddr
}

func (n *Node) openCluster(ctx context.Context) (err error) {
	cc := n.clusterConfig()
	cc.ServerID, cc.RaftAddr, cc.HTTPAddr, cc.Port = n.identity.ServerID, n.raftAddr, n.httpAddr, n.port
	cc.State, cc.Consensus, cc.Directory = n.state, n.consensus, directory{n.fsm, n.consensus}
	cc.Status, cc.Hasten, cc.EtcdURL = n.peerStatus, n.consensus.Hasten, n.etcdURL()
	cc.FixedAddr, cc.Created = !strings.HasSuffix(n.cfg.RaftAddr, ":0"), n.identity.Created
	cc.Rejoin, cc.FeatureLevel = n.askForRestart, func() uint64 { return n.fsm.Info().Level }
	cc.Listed, cc.SteadyFor = n.opts.Members, n.opts.SteadyFor
	if t := n.opts.Takeover; t != nil {
		cc.TakingOver, cc.EtcdMember = func() bool { return t.Detail() != "" }, t.Data.Member
	}
	n.keepStoredAddr(&cc)
	n.cluster, err = cluster.Open(ctx, cc)
	return err
}

func (n *Node) openReplica(memory *budget.Budget) {
	n.replica.Store(replica.Open(replica.Config{
		ID: n.cfg.ID, ServerID: n.identity.ServerID, Version: n.opts.Version, ClusterName: n.cfg.ClusterName, Settings: n.ownSettings(),
		RecoveryTokens: n.recovery, ScrubInterval: n.cfg.ScrubInterval, FSM: n.fsm, Consensus: n.consensus, Cluster: n.cluster, Port: n.port, Disk: disk{n}, Budget: memory,
		OnFatal: n.fatal, WallClock: n.opts.WallClock, Logger: n.log, Takeover: n.takeoverDetail, Login: n.opts.Login,
	}))
}

// serveClients starts the front ends, with at most conns connections together.
func (n *Node) serveClients(ports listeners, conns int, memory *budget.Budget) {
	store := n.replica.Load()
	httpLog := n.log.With("component", "http")
	shared := gate.New(gate.Config{
		Store: store, Login: func(ctx context.Context, token string) (gate.Backend, error) { return store.Session(ctx, token) },
		Stage:            stage,
		LoginByName:      func(ctx context.Context, name string) (gate.Backend, error) { return store.SessionOf(ctx, name) },
		Limits:           gate.Limits{Requests: int64(n.cfg.LimitRequests), Bytes: n.cfg.LimitBytes, Watches: n.cfg.LimitWatches, Connections: n.cfg.LimitConnections},
		MaxInflightBytes: n.cfg.MaxInflightBytes, Budget: memory, Logger: httpLog, SlowRequest: n.cfg.SlowRequest,
		Audit: n.auditLog, HashAuditKeys: n.cfg.AuditKeys == config.AuditHash, TrustedProxies: n.cfg.TrustedProxies,
		Conns:  listener.Config{MaxConns: conns, Sign: n.port.Sign},
		Tracer: n.tracer(), MemoryBytes: nodeMemoryBytes(), Scratch: disk{n}.scratch(), Tops: n.cluster.Tops,
	})
	n.cluster.TopWith(shared.OwnTop)
	n.cluster.ReportWith(func() cluster.Report {
		return cluster.Report{Status: store.Status(), Checks: store.Ready(), Activity: shared.Activity(), Backups: n.backupStatus()}
	})
	n.http = httpapi.New(httpapi.Config{
		ID: n.cfg.ID, Store: store, Gate: shared, TLS: n.clientTLS.server(), Logger: httpLog, Version: n.opts.Version,
		Console:      n.cfg.Console,
		AllowedHosts: n.cfg.AllowedHosts, CORSOrigins: n.cfg.CORSOrigins, Metrics: n.metrics.registry,
	})
	n.wg.Go(func() {
		if err := n.http.Serve(ports.http); err != nil && !errors.Is(err, http.ErrServerClosed) {
			n.fatal(fmt.Errorf("serve http: %w", err))
		}
	})
	n.serveEtcd(ports.etcd, shared)
}

// listeners accept the connections of clients and of other nodes. etcd may be nil.
type listeners struct{ http, raft, etcd net.Listener }

// close closes all listeners. It may be called after their servers have closed them.
func (l listeners) close() {
	for _, port := range []net.Listener{l.http, l.raft, l.etcd} {
		if port != nil {
			_ = port.Close()
		}
	}
}

// listen opens the ports. The caller closes them, also after an error.
func (n *Node) listen() (l listeners, err error) {
	if l.http, err = n.listenOn("http-addr", n.cfg.HTTPAddr); err != nil {
		return l, err
	}
	if n.httpAddr = n.opts.ClientURL; !strings.HasPrefix(n.httpAddr, "http") { // Sett's clients use no Unix socket
		n.httpAddr = withPort(n.cfg.HTTPAdvertise, l.http.Addr())
	}
	if l.raft, err = n.listenOn("raft-addr", n.cfg.RaftAddr); err != nil {
		return l, err
	}
	n.raftAddr = withPort(cmp.Or(n.cfg.RaftAdvertise, l.raft.Addr().String()), l.raft.Addr())
	if n.cfg.EtcdAddr == "" {
		return l, nil
	}
	if l.etcd, err = n.listenOn("etcd-addr", n.cfg.EtcdAddr); err != nil {
		return l, err
	}
	n.etcdAddr = withPort(cmp.Or(n.cfg.EtcdAdvertise, l.etcd.Addr().String()), l.etcd.Addr())
	return l, nil
}

func (n *Node) listenOn(setting, addr string) (l net.Listener, err error) {
	if listen := n.opts.Listeners[setting]; listen != nil {
		l, err = listen()
	} else {
		l, err = n.network.Listen(addr)
	}
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w: free the port, or choose another %s", setting, err, setting)
	}
	return l, nil
}

// clusterConfig returns the part of the configuration that needs no stores.
func (n *Node) clusterConfig() cluster.Config {
	return cluster.Config{
		Name: n.cfg.ID, Version: n.opts.Version, ClusterName: n.cfg.ClusterName, Token: n.opts.ClusterToken,
		GossipAddr: n.cfg.GossipAddr, GossipAdvertise: n.cfg.GossipAdvertise, GossipKeys: n.gossip,
		GossipOnPort: n.cfg.GossipAdvertise == n.cfg.RaftAdvertise && n.cfg.RaftAdvertise != "" && !strings.HasSuffix(n.cfg.RaftAdvertise, ":0"),
		Join:         n.cfg.Join, BootstrapExpect: n.cfg.BootstrapExpect, Nonvoter: n.cfg.Nonvoter, ReplaceAfter: n.cfg.ReplaceAfter,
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

// foundingCommands runs only after leaderCommand has succeeded, so the replica exists.
func (n *Node) foundingCommands(ctx context.Context) [][]byte {
	return n.replica.Load().FoundingCommands(ctx)
}

func (n *Node) leaderCommand(ctx context.Context, _ uint64) ([]byte, error) {
	if r := n.replica.Load(); r != nil {
		return r.LeaderCommand(ctx)
	}
	return nil, errors.New("this node is still starting")
}

// withPort replaces port 0 in an advertised address by the port that was bound.
func withPort(advertise string, bound net.Addr) string {
	host, ok := strings.CutSuffix(advertise, ":0")
	_, port, err := net.SplitHostPort(bound.String())
	if !ok || err != nil {
		return advertise
	}
	return host + ":" + port
}

// Package cluster finds Probe by a type assertion, because its interface Consensus can't grow.
var _ interface{ Probe() } = (*consensus.Consensus)(nil)

// openTraces starts the export of traces, if the environment asks for it. A wrong variable doesn't keep the node from starting,
// because platforms set the OTEL_* variables for all their programs at once.
func (n *Node) openTraces(ctx context.Context) {
	if !n.opts.Traces {
		return
	}
	log := n.log.With("component", "traces")
	t, err := tracing.Open(ctx, tracing.Config{NodeID: n.cfg.ID, Version: n.opts.Version, Logger: log})
	if err != nil {
		log.Error("traces are off; correct the environment and restart the node", "error", err)
	}
	n.traces = t
}

// tracer returns the gate's Tracer, which is nil without traces.
func (n *Node) tracer() gate.Tracer {
	if n.traces == nil {
		return nil
	}
	return n.traces
}

// directory implements cluster.Directory. The state machine holds the member records, and commands change them.
type directory struct {
	*fsm.FSM
	consensus *consensus.Consensus
}

func (d directory) PutRecord(ctx context.Context, r kv.MemberRecord) error {
	res, _, err := d.consensus.Propose(ctx, fsm.EncodeMember(r))
	if err != nil {
		return err
	}
	if out, ok := res.(fsm.Result); !ok || out.Err != nil {
		return kv.Unknown(out.Err, "the member's record may not have been stored")
	}
	return nil
}

// stage is gate.Config.Stage for the sessions of a replica.
func stage(ctx context.Context, b gate.Backend, t kv.Txn, w *kv.Trace) staged.Txn {
	if s, ok := b.(*replica.Session); ok {
		return s.Stage(ctx, t, w)
	}
	return nil
}
