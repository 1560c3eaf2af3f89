package integration

// This file joins a temporary copy of etcd's test framework; see copy_test.go.

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coreos/go-semver/semver"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/testutil"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.etcd.io/etcd/client/pkg/v3/types"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/config"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3rpc"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

// External is one run of CONFORMANCE_SERVER. The framework keeps its listeners on 127.0.0.1, and External forwards their
// connections to the same ports of 127.0.0.2, where the process listens.
type External struct {
	*etcdserver.EtcdServer // nil; it lets tests compile that need etcd's internals
	Cfg                    config.ServerConfig

	pid    int
	kill   context.CancelFunc
	ended  chan struct{}
	client *clientv3.Client
	id     atomic.Uint64
	lead   atomic.Pointer[leadSample]
}

func inner(l net.Listener) string {
	return strings.Replace(l.Addr().String(), "127.0.0.1", "127.0.0.2", 1)
}

// flags returns the member's configuration as flags of etcd.
func (m *Member) flags() []string {
	state := "existing"
	if m.NewCluster {
		state = "new"
	}
	progress := m.WatchProgressNotifyInterval
	if progress == 0 {
		progress = v3rpc.GetProgressReportInterval().Truncate(time.Second) // tests set this variable; it comes with jitter
	}
	flags := strings.Fields(fmt.Sprintln(
		"--name", m.Name, "--initial-cluster", m.InitialPeerURLsMap, "--initial-cluster-state", state,
		"--initial-advertise-peer-urls", m.PeerURLs, "--listen-peer-urls", m.PeerURLs[0].Scheme+"://"+inner(m.PeerListeners[0]),
		"--advertise-client-urls", m.ClientURLs, "--listen-client-urls", m.ClientURLs[0].Scheme+"://"+inner(m.ClientListeners[0]),
		"--heartbeat-interval", m.TickMs, "--election-timeout", int(m.TickMs)*m.ElectionTicks, "--watch-progress-notify-interval", progress,
		"--snapshot-count", m.SnapshotCount, "--snapshot-catchup-entries", m.SnapshotCatchUpEntries,
		"--max-request-bytes", m.MaxRequestBytes, "--max-txn-ops", m.MaxTxnOps, "--quota-backend-bytes", m.QuotaBackendBytes,
		"--max-learners", m.MaxLearners, fmt.Sprint("--strict-reconfig-check=", m.StrictReconfigCheck), "--bcrypt-cost", m.BcryptCost,
	))
	for prefix, files := range map[string]*transport.TLSInfo{"--": m.ClientTLSInfo, "--peer-": m.PeerTLSInfo} {
		if files != nil {
			flags = append(flags, prefix+"cert-file", files.CertFile, prefix+"key-file", files.KeyFile,
				prefix+"trusted-ca-file", files.TrustedCAFile, fmt.Sprint(prefix, "client-cert-auth=", files.ClientCertAuth))
		}
	}
	return append(flags, "--data-dir", m.DataDir, "--auth-token", m.AuthToken)
}

// Launch starts the member's process, and returns when it listens.
func (m *Member) Launch() (err error) {
	m.TickMs = 50 // the framework's 10 ms are too short for processes
	ctx, kill := context.WithCancel(context.Background())
	cmd := exec.CommandContext(ctx, os.Getenv("CONFORMANCE_SERVER"), m.flags()...)
	cmd.Env, cmd.Stderr = []string{}, os.Stderr
	e := &External{Cfg: m.ServerConfig, kill: kill, ended: make(chan struct{})}
	if err := cmd.Start(); err != nil {
		return err
	}
	go func() {
		_ = cmd.Wait() // the log has the cause
		close(e.ended)
	}()
	if e.pid = cmd.Process.Pid; m.Server != nil {
		e.id.Store(m.Server.id.Load())
	}
	m.Server, m.RaftHandler = e, &testutil.PauseableHandler{}
	m.Closed = true // or Close would verify the data directory as one of etcd

	clients := m.ClientListeners[0]
	listens := e.await(func() bool {
		c, err := net.Dial("tcp", inner(clients))
		return err == nil && c.Close() == nil
	})
	if !listens {
		return fmt.Errorf("%s ended at its start: %v", m.Name, cmd.ProcessState)
	}
	m.forward(m.PeerListeners[0], inner(m.PeerListeners[0]), e)
	m.forward(clients, inner(clients), nil)

	own := clientv3.Config{Endpoints: m.ClientURLs.StringSlice(), Logger: zap.NewNop()}
	if m.ClientTLSInfo != nil {
		if own.TLS, err = m.ClientTLSInfo.ClientConfig(); err != nil {
			return err
		}
	}
	if e.client, err = clientv3.New(own); err != nil {
		return err
	}
	m.ServerClient = e.client
	if m.GRPCListener != nil {
		m.forward(m.GRPCListener, inner(clients), nil)
		if m.Client == nil {
			m.Client, err = NewClientV3(m)
		}
	}
	return err
}

// forward connects each connection of l to an address until the member stops. If peer is not nil, partitions apply.
func (m *Member) forward(l net.Listener, address string, peer *External) {
	m.ServerClosers = append(m.ServerClosers, func() { l.Close() })
	pipe := func(from net.Conn) {
		defer from.Close()
		if peer != nil {
			defer network.forget(from)
			network.change(func() { network.links[from] = &link{to: peer} })
		}
		if to, err := net.Dial("tcp", address); err == nil {
			go func() {
				io.Copy(to, from)
				to.Close()
			}()
			io.Copy(from, to)
		}
	}
	go func() {
		for {
			from, err := l.Accept()
			if err != nil {
				return
			}
			go pipe(from)
		}
	}()
}

// link is a connection between two members.
type link struct {
	to   *External
	from string // the dialer's socket; empty until a partition needs it
}

// cut keeps the process from away from the member with the id to. An id of 0 cuts it off from all members, in both directions.
type cut struct {
	from *External
	to   types.ID
}

type partitions struct {
	mu    sync.Mutex
	links map[net.Conn]*link
	cuts  map[cut]bool
}

var network = partitions{links: map[net.Conn]*link{}, cuts: map[cut]bool{}}

func (p *partitions) forget(c net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.links, c)
}

// change calls f, and closes the links that are cut.
func (p *partitions) change(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
	for c := range p.cuts {
		sockets := c.from.sockets()
		for conn, l := range p.links {
			if l.from == "" {
				l.from = dialingSocket(conn)
			}
			if dialed := sockets[l.from]; c.to == 0 && (dialed || l.to == c.from) || dialed && uint64(c.to) == l.to.id.Load() {
				conn.Close()
				delete(p.links, conn)
			}
		}
	}
}

// sockets returns the open files of the process, by their names in /proc.
func (e *External) sockets() map[string]bool {
	dir, open := fmt.Sprintf("/proc/%d/fd/", e.pid), map[string]bool{}
	entries, _ := os.ReadDir(dir) // the process may have ended
	for _, entry := range entries {
		if name, err := os.Readlink(dir + entry.Name()); err == nil {
			open[name] = true
		}
	}
	return open
}

// dialingSocket returns the name in /proc of the other end of an accepted connection.
func dialingSocket(c net.Conn) string {
	table, _ := os.ReadFile("/proc/net/tcp")
	ends := fmt.Sprintf(":%04X 0100007F:%04X ", c.RemoteAddr().(*net.TCPAddr).Port, c.LocalAddr().(*net.TCPAddr).Port)
	_, row, found := strings.Cut(string(table), ends)
	if !found {
		return "closed"
	}
	const inode = 6 // its column after the addresses
	return "socket:[" + strings.Fields(row)[inode] + "]"
}

func (e *External) CutPeer(id types.ID) { network.change(func() { network.cuts[cut{e, id}] = true }) }
func (e *External) MendPeer(id types.ID) {
	network.change(func() { delete(network.cuts, cut{e, id}) })
}
func (e *External) PauseSending()  { e.CutPeer(0) }
func (e *External) ResumeSending() { e.MendPeer(0) }

// await calls done until it returns true. It returns false if the process ends first.
func (e *External) await(done func() bool) bool {
	for !done() {
		select {
		case <-e.ended:
			return false
		case <-time.After(20 * time.Millisecond):
		}
	}
	return true
}

// status returns nil if the member doesn't respond.
func (e *External) status() *pb.StatusResponse {
	<-time.After(10 * time.Millisecond) // some loops of the framework have no pause
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	status, err := pb.NewMaintenanceClient(e.client.ActiveConnection()).Status(ctx, &pb.StatusRequest{}, grpc.WaitForReady(true))
	if err != nil {
		return nil
	}
	e.id.Store(status.Header.MemberId)
	return status
}

func (e *External) MemberID() types.ID {
	e.await(func() bool { return e.id.Load() != 0 || e.status() != nil })
	return types.ID(e.id.Load())
}

func (e *External) ReadyNotify() <-chan struct{} {
	ready := make(chan struct{})
	go func() {
		if e.await(func() bool { return e.Lead() != 0 }) {
			close(ready)
		}
	}()
	return ready
}

// ClusterVersion returns nil until the member knows a leader.
func (e *External) ClusterVersion() *semver.Version {
	if status := e.status(); status.GetLeader() != 0 {
		return semver.New(status.Version)
	}
	return nil
}

type leadSample struct {
	id uint64
	at time.Time
}

// Lead gives one result to calls that follow each other at once. The framework reads it three times for one decision,
// and an election must not begin between them.
func (e *External) Lead() uint64 {
	s := e.lead.Load()
	if s == nil || time.Since(s.at) > 2*time.Millisecond {
		s = &leadSample{e.status().GetLeader(), time.Now()}
		e.lead.Store(s)
	}
	return s.id
}

func (e *External) Leader() types.ID            { return types.ID(e.Lead()) }
func (e *External) AppliedIndex() uint64        { return e.status().GetRaftAppliedIndex() }
func (e *External) StopNotify() <-chan struct{} { return e.ended }
func (e *External) Stop()                       { e.HardStop() }

func (e *External) HardStop() {
	e.kill()
	<-e.ended
	// This test expects the others to lose their leader in a time that suits the framework's ticks.
	if strings.Contains(strings.Join(os.Args, " "), "TestKVPutWithRequireLeader") {
		<-time.After(time.Second)
	}
}
