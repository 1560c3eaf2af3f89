//go:build linux && !race

package examples

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/internal/testing/nocloud"
	"github.com/settkv/sett/internal/testing/procs"
)

// patience bounds every wait. It only turns a hang into a failure.
const patience = 2 * time.Minute

// cluster is three processes of sett, and the programs that use them.
type cluster struct {
	*client.Client
	bin   string // the directory of sett and election
	urls  []string
	nodes []*process
}

func startCluster(t *testing.T) *cluster {
	nocloud.Isolate()
	c := &cluster{bin: t.TempDir()}
	if out, err := exec.Command("go", "build", "-ldflags=-s -w", "-o", c.bin, "../cmd/sett", "./election").CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	ports, err := procs.FreePorts(9)
	must(t, err)
	t.Cleanup(func() { procs.ReleasePorts(ports) })
	addr := func(i int) string { return fmt.Sprint("127.0.0.1:", ports[i]) }
	for i := range 3 {
		cmd := exec.Command(filepath.Join(c.bin, "sett"), "serve", "--id", fmt.Sprint("n", i), "--data-dir", t.TempDir(), "--bootstrap-expect", "3",
			"--http-addr", addr(i), "--raft-addr", addr(3+i), "--gossip-addr", addr(6+i), "--join", addr(6)+","+addr(7)+","+addr(8))
		cmd.Env = []string{}
		c.urls, c.nodes = append(c.urls, "http://"+addr(i)), append(c.nodes, spawn(t, cmd))
	}
	await(t, "the cluster", func(ctx context.Context) error { return blackbox.AwaitReady(ctx, c.urls...) })
	c.Client, err = client.New(client.Config{Endpoints: c.urls, Timeout: patience})
	must(t, err)
	t.Cleanup(c.Close)
	return c
}

// run starts an example as its README says.
func (c *cluster) run(t *testing.T, program string, args ...string) *process {
	_, err := os.Stat(program) // also makes go test's cache notice a changed script
	must(t, err)
	cmd := exec.Command(program, args...)
	cmd.Env = []string{"SETT_ENDPOINTS=" + strings.Join(c.urls, ","), "PATH=" + c.bin + ":" + os.Getenv("PATH"), "HOME=" + t.TempDir()}
	return spawn(t, cmd)
}

// process is a program that runs until the test ends, at the latest.
type process struct {
	wait           func() error
	cmd            *exec.Cmd
	stdout, stderr output
}

// output is the path of a file that a process writes.
type output string

func (o output) String() string {
	b, _ := os.ReadFile(string(o))
	return string(b)
}

// await waits until the output has text at least n times.
func (o output) await(t *testing.T, text string, n int) {
	t.Helper()
	await(t, text, func(context.Context) error {
		if strings.Count(o.String(), text) < n {
			return errors.New("it was not printed")
		}
		return nil
	})
}

func spawn(t *testing.T, cmd *exec.Cmd) *process {
	dir := t.TempDir()
	stdout, err := os.Create(filepath.Join(dir, "stdout"))
	must(t, err)
	defer stdout.Close()
	stderr, err := os.Create(filepath.Join(dir, "stderr"))
	must(t, err)
	defer stderr.Close()
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = stdout, stderr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, cmd.Start())
	p := &process{wait: sync.OnceValue(cmd.Wait), cmd: cmd, stdout: output(stdout.Name()), stderr: output(stderr.Name())}
	t.Cleanup(func() {
		if p.kill(); t.Failed() {
			log := p.stderr.String()
			t.Logf("%s:\n%s%s", cmd, p.stdout, log[max(0, len(log)-2000):])
		}
	})
	return p
}

func (p *process) kill() {
	_ = p.cmd.Process.Kill()
	_ = p.wait()
}

// restart starts the program of p again, as another process.
func (p *process) restart(t *testing.T) {
	cmd := exec.Command(p.cmd.Path, p.cmd.Args[1:]...)
	cmd.Env = p.cmd.Env
	spawn(t, cmd)
}

func (p *process) signal(t *testing.T, s syscall.Signal) {
	t.Helper()
	must(t, p.cmd.Process.Signal(s))
}

// pause returns once the process has stopped.
func (p *process) pause(t *testing.T) {
	t.Helper()
	p.signal(t, syscall.SIGSTOP)
	output(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid)).await(t, "T (stopped)", 1)
}

func await(t *testing.T, what string, check func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	must(t, blackbox.Await(ctx, what, check))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
