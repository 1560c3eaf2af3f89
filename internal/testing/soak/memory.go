//go:build linux

package soak

import (
	"context"
	"fmt"
	"strconv"

	"github.com/settkv/sett/internal/testing/procs"
)

// limitMemory leaves a node only a little more memory than it has. A process that starts meanwhile gets that much in all.
func (r *run) limitMemory(_ context.Context, t target) (ending, error) {
	n, sizeBytes := t.nodes[0], oneOf(t.rng, 256<<10, 512<<10, 1<<20, 4<<20)
	c, err := procs.CgroupOf(r.dir).Child(n.ID, sizeBytes)
	if err != nil {
		return nil, err
	}
	n.excuse(true)
	n.setCgroup(c)
	r.limited++
	return func(context.Context) (evidence string, err error) {
		n.setCgroup("")
		err = c.Limit(-1)
		hits := c.Count(`(?:max )?(\d+)`, "memory.failcnt", "memory.memsw.failcnt", "memory.events")
		if kills := c.Count(`oom_kill (\d+)`, "memory.oom_control", "memory.events"); hits+kills > 0 {
			evidence = fmt.Sprintf("allocations at the limit of %d KiB: %d, processes killed for it: %d", sizeBytes>>10, hits, kills)
		}
		if r.limited--; r.limited == 0 {
			procs.CgroupOf(r.dir).Prune()
		}
		return evidence, err
	}, nil
}

// setCgroup moves the node's process and its later ones into c. If c is empty, the process stays where it is.
func (n *node) setCgroup(c procs.Cgroup) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cgroup = c
	n.enterCgroupLocked()
}

func (n *node) enterCgroupLocked() {
	if n.cgroup != "" && n.Process != nil {
		// The process may have ended just now. Any other failure shows as a fault without an effect.
		_ = n.cgroup.Set("cgroup.procs", strconv.Itoa(n.Pid()))
	}
}
