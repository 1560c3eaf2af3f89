//go:build linux && !race

// Package examples tests what the READMEs of the examples promise. They run as processes, so the race detector would
// see nothing.
package examples

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/nocloud"
	"github.com/settkv/sett/test/procs"
)

func TestExamples(t *testing.T) {
	long.Test(t)
	c := startCluster(t)
	t.Run("lock", c.testLock)
	t.Run("election", c.testElection)
}

func (c *cluster) testLock(t *testing.T) {
	var scripts []*process
	for range 6 {
		scripts = append(scripts, c.run(t, "lock/invoice.sh"))
	}
	var numbers []string
	for _, p := range scripts {
		must(t, p.Wait())
		numbers = append(numbers, p.stdout())
	}
	if slices.Sort(numbers); strings.Join(numbers, "") != "1\n2\n3\n4\n5\n6\n" {
		t.Errorf("concurrent scripts printed %q, want 1 to 6", numbers)
	}

	// This script continues with a claim that has ended, as after a long pause.
	late := c.run(t, "/usr/bin/env", "SETT_LOCK_KEY=examples/invoicing/1", "SETT_LOCK_FENCE=2", "lock/invoice.sh", "--locked")
	late.stderr.await(t, "a condition does not hold", 1)
	if it, _, err := c.Get(t.Context(), "examples/invoice", kv.ReadOptions{}); late.Wait() == nil || err != nil || string(it.Value) != "6" {
		t.Errorf("a script without the lock ended with %v, and left %q (%v); want a failure and 6", late.Wait(), it.Value, err)
	}
}

func (c *cluster) testElection(t *testing.T) {
	awaitWork := func(name string) {
		t.Helper()
		await(t, "the work of "+name, func(ctx context.Context) error {
			it, _, err := c.Get(ctx, "examples/work", kv.ReadOptions{})
			if err == nil && !strings.HasPrefix(string(it.Value), name+" ") {
				err = fmt.Errorf("it is %q", it.Value)
			}
			return err
		})
	}
	proxy, repeat := c.recordTxn(t)
	a := c.run(t, "/usr/bin/env", "SETT_ENDPOINTS="+proxy, filepath.Join(c.bin, "election"), "-name", "a", "-ttl", "2s")
	awaitWork("a")
	// The lease of b outlasts the test, so a can lead again only if b resigns.
	b := c.run(t, filepath.Join(c.bin, "election"), "-name", "b", "-ttl", "1h")
	b.stderr.await(t, "campaigning", 1)
	a.pause(t)
	awaitWork("b")
	repeat() // a write of a that was long on its way
	must(t, a.Signal(syscall.SIGCONT))
	a.stderr.await(t, "campaigning", 2)
	must(t, b.Signal(syscall.SIGTERM))
	must(t, b.Wait())
	awaitWork("a")

	history, err := c.History(t.Context(), "examples/work", client.HistoryOptions{})
	must(t, err)
	var names []string
	var fences []int
	for _, change := range slices.Backward(history.Changes) {
		var name string
		var fence int
		_, err := fmt.Sscan(string(change.Item.Value), &name, &fence)
		must(t, err)
		names, fences = append(names, name), append(fences, fence)
	}
	if !slices.IsSorted(fences) || !slices.Equal(slices.Compact(slices.Clone(names)), []string{"a", "b", "a"}) {
		t.Errorf("%v worked with the fences %v, want a, b and a in turn", names, fences)
	}
}

// recordTxn starts a proxy to the first node. repeat sends the proxy's first transaction to that node again, as a new request.
func (c *cluster) recordTxn(t *testing.T) (proxyURL string, repeat func()) {
	target, err := url.Parse(c.urls[0])
	must(t, err)
	first := make(chan []byte, 1)
	proxy := httptest.NewServer(&httputil.ReverseProxy{FlushInterval: -1, Rewrite: func(r *httputil.ProxyRequest) {
		if r.SetURL(target); r.In.URL.Path != "/v1/txn" {
			return
		}
		body, _ := io.ReadAll(r.In.Body) // the node rejects a part of it
		r.Out.Body = io.NopCloser(bytes.NewReader(body))
		select {
		case first <- body:
		default:
		}
	}})
	t.Cleanup(proxy.Close)
	return proxy.URL, func() {
		body, url := string(<-first), c.urls[0]+"/v1/txn"
		await(t, "the repeated transaction", func(ctx context.Context) error {
			a, err := blackbox.Send(ctx, http.MethodPost, url, body, "Content-Type", "application/json")
			if err == nil && a.Status != http.StatusOK {
				err = errors.New(a.String())
			}
			return err
		})
	}
}

// patience bounds every wait. It only turns a hang into a failure.
const patience = 2 * time.Minute

var must = check.Must

// cluster is three processes of sett, and the programs that use them.
type cluster struct {
	*client.Client
	nodes []*procs.Node
	urls  []string
	bin   string // the directory of sett and election
}

func startCluster(t *testing.T) *cluster {
	nocloud.Isolate()
	c := &cluster{bin: t.TempDir()}
	_, err := procs.Run(t.Context(), "go", "build", "-ldflags=-s -w", "-o", c.bin, "../cmd/sett", "./election")
	must(t, err)
	c.nodes = procs.NewCluster(t, filepath.Join(c.bin, "sett"), 3).Nodes
	c.urls = procs.URLs(c.nodes)
	for _, n := range c.nodes {
		n.AddFlags("--bootstrap-expect", "3", "--join", procs.Join(c.nodes))
		must(t, n.Start())
	}
	await(t, "the cluster", func(ctx context.Context) error { return blackbox.AwaitReady(ctx, c.urls...) })
	c.Client, err = client.New(client.Config{Endpoints: c.urls, Timeout: patience})
	must(t, err)
	t.Cleanup(c.Close)
	return c
}

// process is an example that runs until the test ends, at the latest.
type process struct {
	*procs.Process
	stdout, stderr output
}

// run starts an example as its README says.
func (c *cluster) run(t *testing.T, program string, args ...string) *process {
	_, err := os.Stat(program) // also makes go test's cache notice a changed script
	must(t, err)
	stdout, err := os.Create(filepath.Join(t.TempDir(), "stdout"))
	must(t, err)
	defer stdout.Close()
	cmd := exec.Command(program, args...)
	cmd.Env = []string{"SETT_ENDPOINTS=" + strings.Join(c.urls, ","), "PATH=" + c.bin + ":" + os.Getenv("PATH"), "HOME=" + t.TempDir()}
	cmd.Stdout = stdout
	p := procs.Spawn(t, cmd)
	return &process{p, file(stdout.Name()), p.Output}
}

// pause returns once the process has stopped.
func (p *process) pause(t *testing.T) {
	t.Helper()
	must(t, p.Signal(syscall.SIGSTOP))
	file(fmt.Sprintf("/proc/%d/status", p.Pid())).await(t, "T (stopped)", 1)
}

// output returns what a process has written so far.
type output func() string

func file(path string) output {
	return func() string {
		b, _ := os.ReadFile(path)
		return string(b)
	}
}

// await waits until the output has text at least n times.
func (o output) await(t *testing.T, text string, n int) {
	t.Helper()
	await(t, text, func(context.Context) error {
		if got := o(); strings.Count(got, text) < n {
			return fmt.Errorf("the output is %q", got)
		}
		return nil
	})
}

func await(t *testing.T, what string, done func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	must(t, blackbox.Await(ctx, what, done))
}
