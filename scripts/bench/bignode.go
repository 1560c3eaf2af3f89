package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/testing/procs"
)

// bigNode is a server whose CPU time and memory are observed.
type bigNode struct {
	server
	gossip string
	client *client.Client
	pid    atomic.Int64
}

// startNode starts a new node, in a control group of its own unless -memory is 0. The caller must kill it.
func (s *bigStore) startNode(name string, flags ...string) (*bigNode, error) {
	ports, err := procs.FreePorts(4)
	if err != nil {
		return nil, err
	}
	address := func(i int) string { return "127.0.0.1:" + strconv.Itoa(ports[i]) }
	n, dir := &bigNode{gossip: address(2)}, filepath.Join(s.dir, name)
	n.server = server{path: s.sett, url: "http://" + address(0), dir: dir, log: dir + ".log", args: append([]string{
		"serve", "--id", name, "--data-dir", dir, "--http-addr", address(0), "--raft-addr", address(1), "--gossip-addr", n.gossip, "--debug-addr", address(3),
	}, flags...)}
	if s.big.memoryMiB > 0 {
		if err := n.confine(s.big.memoryMiB); err != nil {
			return nil, err
		}
	}
	if n.client, err = client.New(client.Config{Endpoints: []string{n.url}, Timeout: time.Minute}); err != nil {
		return nil, err
	}
	fmt.Printf("%s serves profiles at http://%s/debug/pprof/\n", name, address(3))
	return n, n.start()
}

func (n *bigNode) start() error {
	err := n.server.start()
	if err == nil {
		n.pid.Store(int64(n.cmd.Process.Pid))
	}
	return err
}

// cost is what a number of operations have cost a node.
type cost struct {
	count     int
	took, cpu time.Duration
	memoryKiB []int // samples, without the file cache
}

func (c *cost) add(more cost) {
	*c = cost{c.count + more.count, c.took + more.took, c.cpu + more.cpu, append(c.memoryKiB, more.memoryKiB...)}
}

// memoryMiB returns a quantile of the samples.
func (c *cost) memoryMiB(quantile float64) int {
	if len(c.memoryKiB) == 0 {
		return 0
	}
	return slices.Sorted(slices.Values(c.memoryKiB))[int(quantile*float64(len(c.memoryKiB)-1))] >> 10
}

// observe returns the cost of run, which returns the number of its operations. If run restarts the node, only the new process counts.
func (n *bigNode) observe(run func() (int, error)) (c cost, err error) {
	ctx, stop := context.WithCancel(context.Background())
	var sampler sync.WaitGroup
	sampler.Go(func() {
		for sleep.For(ctx, 200*time.Millisecond) {
			// Pages that the runtime has freed stay resident until the kernel needs them, long after the operation that used them.
			pid := int(n.pid.Load())
			if kb := memoryOf(pid, "RssAnon:") - kilobytesIn(pid, "smaps_rollup", "LazyFree:"); kb > 0 {
				c.memoryKiB = append(c.memoryKiB, kb)
			}
		}
	})
	pid, before, began := n.pid.Load(), n.cpuTime(), time.Now()
	c.count, err = run()
	c.took, c.cpu = time.Since(began), n.cpuTime()
	if n.pid.Load() == pid {
		c.cpu -= before
	}
	stop()
	sampler.Wait()
	return c, err
}

func (n *bigNode) cpuTime() time.Duration { return cpuTime([]int{int(n.pid.Load())}) }
