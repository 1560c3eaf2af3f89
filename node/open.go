package node

import (
	"cmp"
	"context"
	"fmt"

	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/httpapi"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/kv"
)

// open starts the parts of the node, each after those that it needs.
func (n *Node) open(ctx context.Context) (err error) {
	n.serves = true
	if err := n.awaitListenNames(ctx, address{"probe-addr", n.cfg.ProbeAddr}); err != nil {
		return err
	}
	secrets, err := n.cfg.Secrets()
	if err != nil {
		return err
	}
	n.clientTLS, err = openClientTLS(&n.cfg, secrets, n.opts.WallClock, n.log)
	if err != nil {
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
	if err := n.loadSecrets(secrets); err != nil {
		return err
	}
	if err := n.openAudit(); err != nil {
		return err
	}
	if err := n.loadBackups(); err != nil {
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
	n.widenOwnName(ctx)
	ports, err := n.listenAndOpenStores(ctx)
	if err == nil {
		n.volumes, n.targetInData = n.volumeFacts() // it may wait, so other nodes must not see this one yet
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
	n.exposed = n.exposedPort(ports)
	memory := budget.New(n.cfg.MaxInflightBytes)
	n.openBackups()
	n.openReplica(memory)
	close(n.assembled)
	n.monitor.start()
	n.follower.Start()
	n.registerFollower()
	n.registerFindings()
	n.registerQueues()
	n.openTraces(ctx)
	n.registerState()
	n.serveClients(ports, conns, memory)
	n.probes.shown.Store(&httpapi.Probed{ID: n.cfg.ID, Health: started{n.served(), n.etcd}, Metrics: n.openMetrics()})
	n.startLoops()
	n.log.Info("node started", "version", n.opts.Version, "server_id", n.identity.ServerID, "http", n.httpAddr,
		"raft", n.raftAddr, "gossip", n.GossipAddr(), "data_dir", n.cfg.DataDir, "revision", n.fsm.Info().Revision)
	for _, c := range n.accessCheck() {
		n.log.Warn("not ready", "check", c.Name, "detail", c.Detail)
	}
	return nil
}

// startLoops starts the node's own background work, which stopLoops ends.
func (n *Node) startLoops() {
	var ctx context.Context
	ctx, n.stopLoops = context.WithCancel(context.Background())
	n.wg.Go(func() { n.watchDisk(ctx) })
	n.wg.Go(func() { n.watchSelf(ctx) })
	n.wg.Go(func() { n.refuseOlderMembers(ctx) })
	n.wg.Go(func() { n.queueMetric.run(ctx) })
	if n.clientTLS != nil {
		n.wg.Go(func() { n.clientTLS.follow(ctx) })
	}
}

// loadSecrets reads the encryption keys, and derives the node's credentials from the cluster secrets.
func (n *Node) loadSecrets(secrets [][]byte) (err error) {
	if n.keys, err = config.ReadKeyFile(n.cfg.Badger.EncryptionKeyFile); err != nil {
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
	if err == nil {
		err = n.dir.markRunning()
	}
	if err == nil {
		ports, err = n.settle(ctx, ports)
	}
	if err != nil {
		return ports, err
	}
	if err := n.dir.stamp(); err != nil {
		return ports, fmt.Errorf("stamp the data directory: %w", err)
	}
	return ports, nil
}

func (n *Node) openReplica(memory *budget.Budget) {
	n.replica.Store(replica.Open(replica.Config{
		ID: n.cfg.ID, ServerID: n.identity.ServerID, Version: n.opts.Version, ClusterName: n.cfg.ClusterName, Settings: n.ownSettings(),
		RecoveryTokens: n.recovery, ScrubInterval: n.cfg.ScrubInterval, FSM: n.fsm, Consensus: n.consensus, Cluster: n.cluster, Port: n.port, Disk: disk{n}, Budget: memory,
		OnFatal: n.fatal, WallClock: n.opts.WallClock, Logger: n.log, Takeover: n.takeoverDetail, Login: n.opts.Login,
		NeedsCertificate: n.cfg.TLS.ClientCA != "", Secure: n.cfg.Secure,
		Backups: n.monitor, NewStandby: n.newStandby, Describe: n.describe,
	}))
}
