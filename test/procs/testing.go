package procs

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// tailLines is the number of lines of each log that a failed test prints.
const tailLines = 60

// Spawn starts cmd, and kills it when the test ends. If the test has failed, it then prints the end of the log.
func Spawn(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	p, err := Start(cmd, filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Logf("--- last lines of %s\n%s", cmd, p.Tail(tailLines))
		}
	})
	return p
}

// Addrs is FreeAddrs for addresses that are reserved until the test ends.
func Addrs(t testing.TB, n int) []string {
	t.Helper()
	addrs, err := FreeAddrs(n)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ReleaseAddrs(addrs...) })
	return addrs
}

// Cluster is the nodes of a test. They are killed when the test ends. If it has failed, their logs and the stacks of
// their goroutines are printed.
type Cluster struct {
	Nodes []*Node

	t   testing.TB
	dir string
}

// NewCluster returns a cluster of size nodes, which are named n1, n2 and so on. They are not started yet.
func NewCluster(t testing.TB, bin string, size int) *Cluster {
	t.Helper()
	c := &Cluster{t: t, dir: t.TempDir()}
	t.Cleanup(c.end)
	for i := range size {
		c.Add(bin, fmt.Sprint("n", i+1))
	}
	return c
}

// Add adds a node that is not started yet.
func (c *Cluster) Add(bin, id string) *Node {
	c.t.Helper()
	n, err := NewNode(bin, id, c.dir)
	if err != nil {
		c.t.Fatal(err)
	}
	c.Nodes = append(c.Nodes, n)
	return n
}

// URLs returns the URL of each node.
func (c *Cluster) URLs() []string { return URLs(c.Nodes) }

// Command returns a Command that has the nodes as its endpoints.
func (c *Cluster) Command(name string, args ...string) *exec.Cmd {
	cmd := Command(name, args...)
	cmd.Env = append(cmd.Env, "SETT_ENDPOINTS="+strings.Join(c.URLs(), ","), "SETT_TIMEOUT=1m")
	return cmd
}

func (c *Cluster) end() {
	for _, n := range c.Nodes {
		defer n.Release() // after all nodes have ended
		if n.Process == nil {
			continue
		}
		if c.t.Failed() {
			c.t.Logf("--- last lines of %s (%s)\n%s", n.ID, n.URL, n.Tail(tailLines))
			c.t.Logf("--- what %s was doing\n%s", n.ID, n.stacks())
		}
		n.Kill()
	}
}

// stacks ends the node and returns the stacks of its goroutines, without those of Go's runtime.
func (n *Node) stacks() string {
	if !n.Running() {
		return fmt.Sprint("it had ended: ", n.Wait())
	}
	before := n.Output()
	defer time.AfterFunc(time.Minute, n.Kill).Stop() // a paused process does not react
	_ = n.end(syscall.SIGQUIT)                       // the error reports the signal
	var ours []string
	for stack := range strings.SplitSeq(strings.TrimPrefix(n.Output(), before), "\n\n") {
		if strings.HasPrefix(stack, "goroutine ") && strings.Contains(stack, "settkv/sett") {
			ours = append(ours, stack)
		}
	}
	return strings.Join(ours, "\n\n")
}
