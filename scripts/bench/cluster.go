package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/settkv/sett/cmd/sett/bench"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/procs"
)

// store describes how to run Sett, etcd or NATS.
type store struct {
	name, path string
	isEtcd     bool
	isNATS     bool
	flags      []string
	memoryMiB  int    // of each node's control group; 0 for none
	profiled   bool   // the nodes serve profiles
	certs      string // the directory of the nodes' certificate; empty without TLS
	// roundTrip is the delay of the links between the nodes.
	roundTrip time.Duration
	// atFollower sends all requests to one follower.
	atFollower bool
	// access has the TLS settings and the token that clients need.
	access bench.Target
}

// cluster is a store that runs on loopback.
type cluster struct {
	store
	data  string
	nodes []*procs.Node
	links map[*procs.Node]net.Listener // to each node, if there is a round trip

	meeting *meeting // with the other cluster of a round that is together
}

// start starts a new cluster and waits until each node responds to a linearizable read.
func (s store) start(ctx context.Context, nodes int) (_ *cluster, err error) {
	c := &cluster{store: s, links: map[*procs.Node]net.Listener{}}
	if c.data, err = os.MkdirTemp("", "sett-bench"); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			c.stop()
		}
	}()
	for range nodes {
		if _, err := c.add(); err != nil {
			return nil, err
		}
	}
	for _, n := range c.nodes {
		n.AddFlags("--bootstrap-expect", strconv.Itoa(nodes), "--join", procs.Join(c.nodes), "--etcd-addr", n.EtcdAddr, "--raft-advertise", c.peerAddr(n))
		n.AddFlags(s.flags...)
		if err := c.startNode(n); err != nil {
			return nil, fmt.Errorf("start %s (make bench or make bench-etcd builds it): %w", s.path, err)
		}
	}
	if s.isNATS { // only its load has a client, and waits
		return c, nil
	}
	err = c.awaitReady(ctx)
	if err == nil && s.atFollower {
		err = c.sortLeaderFirst(ctx)
	}
	return c, err
}

// add adds a node that is not started yet.
func (c *cluster) add() (*procs.Node, error) {
	n, err := procs.NewNode(c.path, fmt.Sprint("node", len(c.nodes)+1), c.data)
	if err != nil {
		return nil, err
	}
	c.nodes = append(c.nodes, n)
	if c.certs != "" {
		n.UseTLS(c.certs)
	}
	if c.roundTrip > 0 {
		if c.links[n], err = slowLink(n.RaftAddr, c.roundTrip); err != nil {
			return nil, err
		}
	}
	if c.profiled {
		debug, err := procs.FreeAddrs(1)
		if err != nil {
			return nil, err
		}
		n.AddFlags("--debug-addr", debug[0])
		fmt.Printf("%s serves profiles at http://%s/debug/pprof/\n", n.ID, debug[0])
	}
	return n, c.confine(n, c.memoryMiB)
}

// confine makes the next starts of n happen in a control group with so much memory, unless that is 0.
func (c *cluster) confine(n *procs.Node, mebibytes int) (err error) {
	if mebibytes == 0 {
		return nil
	}
	run := procs.CgroupOf(c.data)
	if err := run.Create(); err != nil && !errors.Is(err, os.ErrExist) {
		return fmt.Errorf("make a control group, which needs root: %w", err)
	}
	n.Cgroup, err = run.Child(n.ID, mebibytes<<20)
	return err
}

// startNode starts n. Only etcd gets etcdFlags.
func (c *cluster) startNode(n *procs.Node, etcdFlags ...string) error {
	if c.isNATS {
		return c.startNATS(n)
	}
	if !c.isEtcd {
		return n.Start()
	}
	if c.certs != "" {
		etcdFlags = append(etcdFlags, "--cert-file", filepath.Join(c.certs, "server.pem"),
			"--key-file", filepath.Join(c.certs, "server-key.pem"), "--peer-auto-tls",
			"--bcrypt-cost", "4") // the logins of a measurement must not count
	}
	return n.StartWithArgs(slices.Concat(c.member(n), etcdFlags, []string{
		"--listen-client-urls", etcdURL(n), "--advertise-client-urls", etcdURL(n), "--log-level", "error",
		"--listen-peer-urls", c.peerScheme() + n.RaftAddr,
		"--quota-backend-bytes", strconv.FormatInt(32<<30, 10), // the default of 2 GiB is too small for the big cluster
	}))
}

// member returns the flags of etcd and of etcdutl that make n a member.
func (c *cluster) member(n *procs.Node) []string {
	peers := mapped(c.nodes, func(n *procs.Node) string { return n.ID + "=" + c.peerURL(n) })
	return []string{
		"--name", n.ID, "--data-dir", n.Dir, "--initial-cluster", strings.Join(peers, ","),
		"--initial-advertise-peer-urls", c.peerURL(n),
	}
}

func (c *cluster) peerScheme() string {
	if c.certs != "" {
		return "https://"
	}
	return "http://"
}

func (c *cluster) peerURL(n *procs.Node) string { return c.peerScheme() + c.peerAddr(n) }

// peerAddr returns the address at which the other nodes reach n.
func (c *cluster) peerAddr(n *procs.Node) string {
	if link := c.links[n]; link != nil {
		return link.Addr().String()
	}
	return n.RaftAddr
}

func etcdURL(n *procs.Node) string { return strings.Replace(n.URL, n.HTTPAddr, n.EtcdAddr, 1) }

func (c *cluster) awaitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for _, n := range c.nodes {
		t := c.target(bench.HTTP)
		t.Endpoints, t.Timeout = []string{c.endpoint(n, t.API)}, 200*time.Millisecond+4*c.roundTrip
		if err := blackbox.Await(ctx, c.name+" is ready", func(ctx context.Context) error { return bench.Check(ctx, t, bench.Load{}) }); err != nil {
			return fmt.Errorf("%w\n%s", err, n.Output())
		}
	}
	return nil
}

// stop kills the nodes and removes their data. An error can only leave temporary files.
func (c *cluster) stop() {
	for _, n := range c.nodes {
		defer n.Release()
		if n.Process != nil {
			n.Kill()
		}
		if link := c.links[n]; link != nil {
			_ = link.Close()
		}
		for _, name := range []string{"raft", "state"} { // in memory mode, links to directories in memory
			if target, err := os.Readlink(filepath.Join(n.Dir, name)); err == nil {
				_ = os.RemoveAll(target)
			}
		}
	}
	_ = procs.CgroupOf(c.data).Remove()
	_ = os.RemoveAll(c.data)
}

func (c *cluster) pids() []int { return mapped(c.nodes, func(n *procs.Node) int { return n.Pid() }) }

func (c *cluster) urls() []string { return procs.URLs(c.nodes) }

func (c *cluster) endpoint(n *procs.Node, api bench.API) string {
	if c.isEtcd || api.IsEtcd() {
		return etcdURL(n)
	}
	return n.URL
}

// target returns the way to c through api. For etcd, its Go client stands in for Sett's APIs: with shared connections for
// Sett's Go client, and with a connection for each client for HTTP. Sett's HTTP stands in for etcd's gateway.
func (c *cluster) target(api bench.API) bench.Target {
	t := c.access
	switch {
	case api == bench.EtcdGateway && !c.isEtcd:
		t.API = bench.HTTP
	case !c.isEtcd || api.IsEtcd() || api == bench.EtcdGateway:
		t.API = api
	case api == bench.Go:
		t.API = bench.SharedEtcd
	default:
		t.API = bench.Etcd
	}
	t.Endpoints = mapped(c.nodes, func(n *procs.Node) string { return c.endpoint(n, api) })
	if c.atFollower {
		t.Endpoints = t.Endpoints[len(t.Endpoints)-1:]
	}
	return t
}

// sortLeaderFirst moves the leader to the front of c.nodes. A lone client asks the first node, and is faster at the leader.
func (c *cluster) sortLeaderFirst(ctx context.Context) error {
	client, err := bench.DialEtcd(c.target(bench.SharedEtcd))
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }() // it has only read
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return blackbox.Await(ctx, c.name+" has a leader", func(ctx context.Context) error {
		i := slices.IndexFunc(c.nodes, func(n *procs.Node) bool {
			status, err := client.Status(ctx, etcdURL(n))
			return err == nil && status.Leader == status.Header.MemberId
		})
		if i < 0 {
			return errors.New("no node leads")
		}
		c.nodes[0], c.nodes[i] = c.nodes[i], c.nodes[0]
		return nil
	})
}

// pair has the two clusters of a comparison. Ratios are the first by the second.
type pair [2]*cluster

// withPair calls measure with a new cluster of each store.
func withPair(ctx context.Context, stores [2]store, nodes int, measure func(pair) error) error {
	return withClusters(ctx, stores[:], nodes, func(all []*cluster) error { return measure(pair(all)) })
}

// withClusters calls measure with a new cluster of each store, and stops them afterwards.
func withClusters(ctx context.Context, stores []store, nodes int, measure func([]*cluster) error) error {
	all := make([]*cluster, len(stores))
	for i, s := range stores {
		c, err := s.start(ctx, nodes)
		if err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		defer c.stop()
		all[i] = c
	}
	return measure(all)
}

func mapped[T, U any](list []T, f func(T) U) []U {
	out := make([]U, len(list))
	for i, v := range list {
		out[i] = f(v)
	}
	return out
}

// cpuTime returns the CPU time that the processes have used so far, or 0 without /proc.
func cpuTime(pids []int) time.Duration {
	const tick = 10 * time.Millisecond // USER_HZ is 100 on every Linux
	var sum time.Duration
	for _, pid := range pids {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil {
			continue
		}
		// The name is in parentheses and can contain spaces. User and system time are fields 14 and 15.
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		for _, i := range []int{11, 12} {
			if n, err := strconv.Atoi(fields[i]); err == nil {
				sum += time.Duration(n) * tick
			}
		}
	}
	return sum
}

// cpuMeter returns a function that returns the CPU time of the processes since its last call.
func cpuMeter(pids []int) func() time.Duration {
	last := cpuTime(pids)
	return func() time.Duration {
		before := last
		last = cpuTime(pids)
		return last - before
	}
}

// sampleMemory calls read at an interval until stop is called. stop returns the results that were above 0.
func sampleMemory(interval time.Duration, read func() int) (stop func() []int) {
	ctx, cancel := context.WithCancel(context.Background())
	result := make(chan []int)
	go func() {
		var samples []int
		for wait.For(ctx, interval) {
			if kb := read(); kb > 0 {
				samples = append(samples, kb)
			}
		}
		result <- samples
	}()
	return func() []int {
		cancel()
		return <-result
	}
}

// writtenBytes returns the bytes that the nodes have sent towards their disks so far.
func (c *cluster) writtenBytes() (sum int64) {
	for _, pid := range c.pids() {
		sum += procValue(pid, "io", "write_bytes:")
	}
	return sum
}

// memoryOf returns a value of a process's status in KiB, or 0 if it can't be read.
func memoryOf(pid int, name string) int { return int(procValue(pid, "status", name)) }

// procValue returns the number after a name in a file of a process, or 0 if it can't be read.
func procValue(pid int, file, name string) (n int64) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	_, rest, _ := strings.Cut(string(text), "\n"+name)
	_, _ = fmt.Sscan(rest, &n)
	return n
}

// anonBytes returns the memory of a process that is not file cache.
func anonBytes(pid int) float64 {
	return float64((memoryOf(pid, "RssAnon:") + memoryOf(pid, "RssShmem:")) << 10)
}

func printMemory(when string, pids []int) {
	var parts []string
	for _, pid := range pids {
		if kb := memoryOf(pid, "VmRSS:"); kb > 0 {
			parts = append(parts, fmt.Sprintf("%d MiB", kb>>10))
		}
	}
	if len(parts) > 0 {
		fmt.Printf("resident memory, %s: %s\n", when, strings.Join(parts, ", "))
	}
}

// diskBytes returns the space that the files under dir take.
func diskBytes(dir string) (sum int64, err error) {
	err = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		var st syscall.Stat_t
		if err == nil {
			err = syscall.Lstat(path, &st)
		}
		if os.IsNotExist(err) && path != dir { // a running node has deleted it
			return nil
		}
		sum += st.Blocks * 512
		return err
	})
	return sum, err
}
