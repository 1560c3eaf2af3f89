//go:build linux && !race

package examples

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/internal/testing/check"
	"github.com/settkv/sett/internal/testing/nocloud"
	"github.com/settkv/sett/internal/testing/procs"
)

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
