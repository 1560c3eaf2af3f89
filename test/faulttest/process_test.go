package faulttest

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/nocloud"
	"github.com/settkv/sett/test/procs"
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
	must(t, err)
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
		if _, err := procs.Run(context.Background(), bin, "cert", dir); err != nil {
			return err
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
	if long.Enabled() {
		if err := os.Setenv("CGO_ENABLED", "0"); err != nil {
			return err
		}
	}
	return procs.Build(context.Background(), path, flags...)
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

var must = check.Must

// node is one sett process. It can be started many times.
type node = procs.Node

// cluster is a cluster of nodes on loopback.
type cluster struct {
	*procs.Cluster
	t      *testing.T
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
	c := emptyCluster(t)
	c.secrets('1')
	for _, id := range threeIDs {
		c.add(bin, id)
	}
	c.start(args...)
	return c
}

var threeIDs = []string{"n1", "n2", "n3"}

// emptyCluster returns a cluster without nodes.
func emptyCluster(t *testing.T) *cluster {
	t.Helper()
	must(t, certificates()) // package blackbox reads them once, at its first request with or without TLS
	return &cluster{Cluster: procs.NewCluster(t, "", 0), t: t}
}

// nodesAdded counts the nodes of all tests.
var nodesAdded atomic.Int64

// add adds a node with TLS, and with the cluster's secret if there is one. It is not started yet.
func (c *cluster) add(bin, id string) *node {
	c.t.Helper()
	n := c.Add(bin, id)
	n.GID = 1000*os.Getpid() + int(nodesAdded.Add(1)%1000) // so that a firewall rule left by a killed test harms no other one
	n.UseTLS(filepath.Join(work, "first"))
	if c.secret != "" {
		n.AddFlags("--cluster-secret-file", c.secret)
	}
	return n
}

// start starts all nodes as a new cluster, with additional arguments, and waits until they are ready.
func (c *cluster) start(args ...string) {
	c.t.Helper()
	for _, n := range c.Nodes {
		n.AddFlags("--bootstrap-expect", strconv.Itoa(len(c.Nodes)), "--join", procs.Join(c.Nodes))
		n.AddFlags(args...)
	}
	c.startAgain(c.Nodes...)
	c.awaitReady(60 * time.Second)
}

// startAgain starts nodes with the flags that they have, and does not wait until they are ready.
func (c *cluster) startAgain(nodes ...*node) {
	c.t.Helper()
	for _, n := range nodes {
		c.must(n.Start())
	}
}

// kill kills nodes, one after the other.
func kill(nodes ...*node) {
	for _, n := range nodes {
		n.Kill()
	}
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
	_, err = c.output(c.admin, "policy", "put", "tests", "--allow-all", "read,write,delete,watch",
		"--allow", forbidden+"=", "--cluster", "members,debug")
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
	cmd := c.Command(c.Nodes[0].Bin, args...)
	cmd.Env = append(cmd.Env, "SETT_CACERT="+os.Getenv("SETT_CACERT"), "SETT_TOKEN="+token)
	out, err := procs.Output(c.t.Context(), cmd)
	return strings.TrimSpace(out), err
}

// sett runs a command of the command line against the cluster, as the administrator.
func (c *cluster) sett(args ...string) error {
	_, err := c.output(c.admin, args...)
	return err
}

// secrets writes the file of cluster secrets, which consist of the given bytes. Nodes read it when they start.
func (c *cluster) secrets(of ...byte) {
	c.t.Helper()
	if c.secret == "" {
		c.secret = filepath.Join(c.t.TempDir(), "secret")
	}
	var lines []byte
	for _, b := range of {
		lines = fmt.Appendln(lines, base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{b}, 32)))
	}
	c.must(os.WriteFile(c.secret, lines, 0o600))
}

// must ends the test at once if err is not nil.
func (c *cluster) must(err error) {
	c.t.Helper()
	must(c.t, err)
}

// context returns a context that ends with the test. Its requests carry the current token of the test's clients.
func (c *cluster) context() context.Context { return blackbox.WithToken(c.t.Context(), c.token) }

// within returns a context that ends after d or with the test.
func (c *cluster) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(c.context(), d)
	c.t.Cleanup(cancel)
	return ctx
}

// wait waits for d. The duration is a part of a fault, not a synchronisation.
func (c *cluster) wait(d time.Duration) { <-c.within(d).Done() }

// await repeats done until it returns nil, and ends the test if that takes longer than limit.
func (c *cluster) await(limit time.Duration, what string, done func(context.Context) error) {
	c.t.Helper()
	c.must(blackbox.Await(c.within(limit), what, done))
}

func (c *cluster) awaitReady(limit time.Duration) {
	c.t.Helper()
	c.must(blackbox.AwaitReady(c.within(limit), c.URLs()...))
}

// awaitEqual waits until all nodes have the same revision, and ends the test unless they have the same data.
func (c *cluster) awaitEqual(limit time.Duration) blackbox.Status {
	c.t.Helper()
	status, err := blackbox.AwaitEqual(c.within(limit), c.URLs())
	c.must(err)
	return status
}

// byID returns the node with this id.
func (c *cluster) byID(id string) *node {
	for _, n := range c.Nodes {
		if n.ID == id {
			return n
		}
	}
	c.t.Fatalf("there is no node %q", id)
	return nil
}

// others returns all nodes except n.
func (c *cluster) others(n *node) []*node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(o *node) bool { return o == n })
}

func (c *cluster) leader() *node {
	c.t.Helper()
	id, err := blackbox.AwaitLeader(c.within(20*time.Second), c.URLs(), "")
	c.must(err)
	return c.byID(id)
}

// mustRun fails the test if a node has ended that the test didn't stop.
func (c *cluster) mustRun() {
	c.t.Helper()
	for _, n := range c.Nodes {
		if !n.Running() {
			c.t.Fatalf("%s ended by itself: %v", n.ID, n.Wait())
		}
	}
}

// load starts a load. The returned function ends it and waits for its last writes.
func (c *cluster) load(l blackbox.Load) (*blackbox.Ledger, func()) {
	ledger := blackbox.NewLedger(nil)
	l.Endpoints, l.Ledger = c.URLs(), ledger
	stop := l.Start(c.context())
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
	c.awaitReady(30 * time.Second)
	status, err := blackbox.AwaitEqual(c.within(30*time.Second), c.URLs())
	if err != nil {
		c.t.Error(err)
	}
	for _, n := range c.Nodes {
		if a := c.verdict(http.MethodPut, n.URL+"/v1/kv/"+forbidden+"key", ""); a.Status != http.StatusForbidden {
			c.t.Errorf("%s: a write that the policy forbids: %v", n.ID, a)
		}
	}
	if err := blackbox.Judge(c.within(9*time.Minute), c.URLs(), l); err != nil {
		c.t.Error(err)
	}
	c.t.Logf("%s; %d keys read through each of %d nodes; digest %.16s… at revision %d",
		l.Counts(), len(l.Keys()), len(c.Nodes), status.Digest.Hash, status.Digest.Revision)
}

// serverIDs returns the ServerID of each node by the node's id.
func (c *cluster) serverIDs() map[string]string {
	c.t.Helper()
	info, err := blackbox.AwaitVoters(c.within(40*time.Second), c.URLs(), len(c.Nodes))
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
