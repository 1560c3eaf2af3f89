package faulttest

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/internal/testing/long"
	"github.com/settkv/sett/internal/testing/nocloud"
	"github.com/settkv/sett/internal/testing/procs"
)

// work is a directory for the binary and the certificates. TestMain makes and removes it.
var work string

// binary builds sett once for this test process, or returns the binary of SETT_FAULT_BINARY.
var binary = sync.OnceValues(func() (string, error) {
	if path := os.Getenv("SETT_FAULT_BINARY"); path != "" {
		return filepath.Abs(path)
	}
	path := filepath.Join(work, "sett")
	return path, build(path)
})

func mustBinary(t *testing.T) string {
	t.Helper()
	bin, err := binary()
	if err != nil {
		t.Fatal(err)
	}
	return bin
}

// certificates makes two certificate authorities once, each in a directory of work with a certificate for nodes on loopback.
// The clients of the tests trust both. The nodes use a certificate of the first one.
var certificates = sync.OnceValue(func() error {
	bin, err := binary()
	if err != nil {
		return err
	}
	var both []byte
	for _, authority := range []string{"first", "second"} {
		dir := filepath.Join(work, authority)
		if out, err := exec.Command(bin, "cert", dir).CombinedOutput(); err != nil {
			return fmt.Errorf("sett cert: %w: %s", err, out)
		}
		pem, err := os.ReadFile(filepath.Join(dir, "ca.pem"))
		if err != nil {
			return err
		}
		both = append(both, pem...)
	}
	return os.WriteFile(os.Getenv("SETT_CACERT"), both, 0o600)
})

// build compiles sett to path. The long tests use a static binary, like a release. The quick tests keep the settings of
// `go test`, whose compiled packages are in the build cache.
func build(path string, flags ...string) error {
	cmd := exec.Command("go", append(append([]string{"build", "-ldflags=-w"}, flags...), "-o", path, "github.com/settkv/sett/cmd/sett")...)
	if long.Enabled() {
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build sett: %w\n%s", err, out)
	}
	return nil
}

func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) int {
	nocloud.Isolate()
	var err error
	if work, err = os.MkdirTemp("", "sett-fault"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer func() {
		if err := os.RemoveAll(work); err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
	}()
	// For package blackbox and the commands of sett.
	if err := os.Setenv("SETT_CACERT", filepath.Join(work, "authorities.pem")); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	long.Parallel(long.Size(8, 4)) // the long tests need more CPU
	return m.Run()
}

// starts runs functions on one thread that never ends. The kernel kills a process when the thread that started it ends.
// So the nodes end with this test process, however it ends.
var starts = sync.OnceValue(func() chan<- func() {
	c := make(chan func())
	go func() {
		runtime.LockOSThread()
		for f := range c {
			f()
		}
	}()
	return c
})

// node is one sett process. It can be started many times, always with the same arguments.
type node struct {
	bin  string // path of the binary
	id   string
	url  string
	dir  string // its data directory
	log  string // file with the output of all its runs
	args []string
	// group is the process's group on Linux, if this test runs as root. The firewall knows a node's packets by it.
	group int

	cmd  *exec.Cmd
	gone chan struct{} // closed when the process has ended
	err  error         // of the ended process; read after gone
}

// start starts the process and doesn't wait until it is ready.
func (n *node) start(t *testing.T) {
	t.Helper()
	out, err := os.OpenFile(n.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(n.bin, n.args...)
	cmd.Stdout, cmd.Stderr = out, out
	cmd.Env = withoutSettings(os.Environ())
	cmd.SysProcAttr = attributes(n.group)
	started := make(chan error)
	starts() <- func() { started <- cmd.Start() }
	if err := <-started; err != nil {
		t.Fatal(err)
	}
	gone := make(chan struct{})
	n.cmd, n.gone = cmd, gone
	go func() {
		n.err = cmd.Wait()
		out.Close()
		close(gone)
	}()
}

// withoutSettings removes the SETT_… variables from env. The nodes get their settings as flags, and they reject unknown
// variables such as those of this package.
func withoutSettings(env []string) []string {
	var kept []string
	for _, v := range env {
		if !strings.HasPrefix(v, "SETT_") {
			kept = append(kept, v)
		}
	}
	return kept
}

// kill sends SIGKILL and waits until the process has ended.
func (n *node) kill() {
	// An error means that the process has ended already.
	_ = n.cmd.Process.Signal(syscall.SIGKILL)
	<-n.gone
}

// stop sends SIGTERM and waits until the process has ended.
func (n *node) stop() {
	// An error means that the process has ended already.
	_ = n.cmd.Process.Signal(syscall.SIGTERM)
	<-n.gone
}

// inspect returns the output of `sett node inspect` for the node's data directory, including errors.
func (n *node) inspect(flags ...string) (string, error) {
	out, err := exec.Command(n.bin, append([]string{"node", "inspect", "--data-dir", n.dir}, flags...)...).CombinedOutput()
	return string(out), err
}

// running reports whether the process is alive.
func (n *node) running() bool {
	select {
	case <-n.gone:
		return false
	default:
		return true
	}
}

// tail returns the last lines of the node's output.
func (n *node) tail(lines int) string {
	data, err := os.ReadFile(n.log)
	if err != nil {
		return err.Error()
	}
	all := bytes.Split(bytes.TrimRight(data, "\n"), []byte("\n"))
	if len(all) > lines {
		all = all[len(all)-lines:]
	}
	return string(bytes.Join(all, []byte("\n")))
}

// stacks ends the process and returns the stacks of its goroutines, without those of Go's runtime.
func (n *node) stacks() string {
	data, err := os.ReadFile(n.log)
	if err != nil {
		return err.Error()
	}
	// An error means that the process has ended already.
	_ = n.cmd.Process.Signal(syscall.SIGQUIT)
	<-n.gone
	all, err := os.ReadFile(n.log)
	if err != nil {
		return err.Error()
	}
	var ours []string
	for stack := range strings.SplitSeq(string(all[len(data):]), "\n\n") {
		if strings.HasPrefix(stack, "goroutine ") && strings.Contains(stack, "settkv/sett") {
			ours = append(ours, stack)
		}
	}
	return strings.Join(ours, "\n\n")
}

// cluster is a cluster of nodes on loopback.
type cluster struct {
	t      *testing.T
	nodes  []*node
	urls   []string
	ports  []int
	secret string // path of the file with the cluster secrets; "" for a cluster without
	admin  string // token of the administrator, or ""
	token  string // token of the test's clients, or ""
}

// newCluster starts three nodes with additional arguments and waits until they are ready. The nodes use secret, TLS and
// tokens, and stop when the test ends. If the test fails, their logs are printed.
func newCluster(t *testing.T, args ...string) *cluster {
	t.Helper()
	c := newClusterOf(t, mustBinary(t), args...)
	c.needTokens()
	return c
}

// newClusterOf is newCluster for another binary, and without tokens.
func newClusterOf(t *testing.T, bin string, args ...string) *cluster {
	t.Helper()
	dir := t.TempDir()
	c := &cluster{t: t, secret: filepath.Join(dir, "secret")}
	c.secrets('1')
	var join []string
	for _, id := range []string{"n1", "n2", "n3"} {
		join = append(join, argument(c.add(bin, id, dir), "--gossip-addr"))
	}
	c.start(append([]string{"--bootstrap-expect", "3", "--join", strings.Join(join, ",")}, args...)...)
	return c
}

// nodesAdded counts the nodes of all tests.
var nodesAdded atomic.Int64

// add adds a node that was not started yet. Its data directory and its log are in dir.
func (c *cluster) add(bin, id, dir string) *node {
	c.t.Helper()
	c.must(certificates())
	ports, err := procs.FreePorts(3)
	c.must(err)
	c.ports = append(c.ports, ports...)
	at := func(i int) string { return "127.0.0.1:" + strconv.Itoa(ports[i]) }
	n := &node{
		bin: bin, id: id, url: "https://" + at(0), dir: filepath.Join(dir, id), log: filepath.Join(dir, id+".log"),
		group: 1000*os.Getpid() + int(nodesAdded.Add(1)%1000), // so that a firewall rule left by a killed test harms no other one
	}
	n.args = []string{
		"serve", "--id", id, "--data-dir", n.dir, "--log-format", "text", "--http-addr", at(0), "--raft-addr", at(1), "--gossip-addr", at(2),
		"--tls-cert", filepath.Join(work, "first", "server.pem"), "--tls-key", filepath.Join(work, "first", "server-key.pem"),
	}
	if c.secret != "" {
		n.args = append(n.args, "--cluster-secret-file", c.secret)
	}
	c.nodes, c.urls = append(c.nodes, n), append(c.urls, n.url)
	return n
}

// start starts all nodes with additional arguments, and waits until they are ready.
func (c *cluster) start(args ...string) {
	c.t.Helper()
	c.t.Cleanup(c.end)
	for _, n := range c.nodes {
		n.args = append(n.args, args...)
		n.start(c.t)
	}
	c.must(blackbox.AwaitReady(c.within(60*time.Second), c.urls...))
}

// forbidden is the prefix of keys that the token of the tests has no permissions for.
const forbidden = "forbidden/"

// needTokens makes every request need a token. The clients of the test get one with a policy that forbids some keys. The
// commands of sett use the administrator's.
func (c *cluster) needTokens() {
	c.t.Helper()
	var err error
	c.admin, err = c.output("", "auth", "enable")
	c.must(err)
	_, err = c.output(c.admin, "policy", "put", "tests", "--allow", "=read,write,delete,watch", "--allow", forbidden+"=", "--cluster", "members,debug")
	c.must(err)
	c.useToken("first")
}

// useToken makes a token for the clients of the test. Every node knows it at once.
func (c *cluster) useToken(name string) {
	c.t.Helper()
	token, err := c.output(c.admin, "token", "create", name, "--policy", "tests")
	c.must(err)
	c.token = token
}

// output runs a command of the command line against the cluster, with a token, and returns its output.
func (c *cluster) output(token string, args ...string) (string, error) {
	cmd := exec.Command(c.nodes[0].bin, args...)
	cmd.Env = append(withoutSettings(os.Environ()), "SETT_ENDPOINTS="+strings.Join(c.urls, ","), "SETT_CACERT="+os.Getenv("SETT_CACERT"), "SETT_TOKEN="+token,
		"SETT_TIMEOUT=1m")
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("sett %v: %w: %s", args, err, out)
	}
	return strings.TrimSpace(string(out)), err
}

// sett runs a command of the command line against the cluster, as the administrator.
func (c *cluster) sett(args ...string) error {
	_, err := c.output(c.admin, args...)
	return err
}

// secrets writes the file of cluster secrets, which consist of the given bytes. Nodes read it when they start.
func (c *cluster) secrets(of ...byte) {
	c.t.Helper()
	var lines []byte
	for _, b := range of {
		lines = fmt.Appendln(lines, base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{b}, 32)))
	}
	c.must(os.WriteFile(c.secret, lines, 0o600))
}

// end stops all nodes. If the test failed, it also prints their output.
func (c *cluster) end() {
	var last []string
	for _, n := range c.nodes {
		if n.cmd == nil {
			continue
		}
		if c.t.Failed() { // before the stacks, which go to the same file
			last = append(last, fmt.Sprintf("--- last lines of %s (%s)\n%s", n.id, n.url, n.tail(60)))
		}
		switch {
		case !n.running():
			c.t.Logf("%s had ended: %v", n.id, n.err)
		case c.t.Failed():
			c.t.Logf("--- what %s was doing\n%s", n.id, n.stacks())
		}
		n.kill()
	}
	for _, text := range last {
		c.t.Log(text)
	}
	procs.ReleasePorts(c.ports)
}

// must ends the test at once if err is not nil.
func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// context returns a context that ends with the test. Its requests carry the current token of the test's clients.
func (c *cluster) context() context.Context { return blackbox.WithToken(c.t.Context(), c.token) }

// within returns a context that ends after d or with the test.
func (c *cluster) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(c.context(), d)
	c.t.Cleanup(cancel)
	return ctx
}

// byID returns the node with this id.
func (c *cluster) byID(id string) *node {
	for _, n := range c.nodes {
		if n.id == id {
			return n
		}
	}
	c.t.Fatalf("there is no node %q", id)
	return nil
}

// others returns all nodes except n.
func (c *cluster) others(n *node) []*node {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(o *node) bool { return o == n })
}

func (c *cluster) leader() *node {
	c.t.Helper()
	id, err := blackbox.AwaitLeader(c.within(20*time.Second), c.urls, "")
	c.must(err)
	return c.byID(id)
}

// mustRun fails the test if a node has ended that the test didn't stop.
func (c *cluster) mustRun() {
	c.t.Helper()
	for _, n := range c.nodes {
		if !n.running() {
			c.t.Fatalf("%s ended by itself: %v", n.id, n.err)
		}
	}
}

// load starts a load. The returned function ends it and waits for its last writes.
func (c *cluster) load(l blackbox.Load) (*blackbox.Ledger, func()) {
	ledger := blackbox.NewLedger(nil)
	l.Endpoints, l.Ledger = c.urls, ledger
	ctx, cancel := context.WithCancel(c.context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		l.Run(ctx)
	}()
	stop := func() {
		cancel()
		<-done
	}
	c.t.Cleanup(stop)
	return ledger, stop
}

// goesOn waits until n more writes are acknowledged.
func (c *cluster) goesOn(l *blackbox.Ledger, n int) {
	c.t.Helper()
	c.must(blackbox.AwaitAcked(c.within(30*time.Second), l, l.Counts().Acked+n))
}

// judge compares the data of every node with the ledger, and the digests of all nodes with each other. The load must have
// ended.
func (c *cluster) judge(l *blackbox.Ledger) {
	c.t.Helper()
	c.mustRun()
	c.must(blackbox.AwaitReady(c.within(30*time.Second), c.urls...))
	status, err := blackbox.AwaitEqual(c.within(30*time.Second), c.urls)
	if err != nil {
		c.t.Error(err)
	}
	bad := l.Violations()
	for _, n := range c.nodes {
		if code, response := c.verdict(http.MethodPut, n.url+"/v1/kv/"+forbidden+"key", ""); code != http.StatusForbidden {
			bad = append(bad, fmt.Sprintf("%s: a write that the policy forbids: %d %s", n.id, code, response))
		}
		lines, err := blackbox.Verify(c.within(3*time.Minute), n.url, l)
		c.must(err)
		bad = append(bad, lines...)
	}
	if len(bad) > 0 {
		c.t.Errorf("guarantees were broken:\n  %s", strings.Join(bad, "\n  "))
	}
	c.t.Logf("%s; %d keys read through each of %d nodes; digest %.16s… at revision %d",
		l.Counts(), len(l.Keys()), len(c.nodes), status.Digest.Hash, status.Digest.Revision)
}

// serverIDs returns the ServerID of each node by the node's id.
func (c *cluster) serverIDs() map[string]string {
	c.t.Helper()
	info, err := blackbox.AwaitVoters(c.within(40*time.Second), c.urls, len(c.nodes))
	c.must(err)
	ids := map[string]string{}
	for _, m := range info.Members {
		ids[m.ID] = m.ServerID
	}
	return ids
}

// setting returns a number from an environment variable, or otherwise if it is not set.
func setting(t *testing.T, name string, otherwise int) int {
	t.Helper()
	text := os.Getenv(name)
	if text == "" {
		return otherwise
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 0 {
		t.Fatalf("%s=%q: want a number", name, text)
	}
	return n
}

// seedOf returns a random seed, or that of SETT_FAULT_SEED, and logs it.
func seedOf(t *testing.T) uint64 {
	t.Helper()
	seed := setting(t, "SETT_FAULT_SEED", int(long.Seed(t)>>11))
	t.Logf("SETT_FAULT_SEED=%d reproduces the plan", seed)
	return uint64(seed)
}
