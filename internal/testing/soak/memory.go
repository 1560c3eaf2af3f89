//go:build linux

package soak

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"syscall"
)

// cgroup is the folder of a memory cgroup, of version 1 or 2.
type cgroup string

var ownMemoryCgroup = regexp.MustCompile(`(?m)^\d+:memory:(.*)$`)

// cgroupOf returns the cgroup under which the run in dir makes its cgroups. With version 1 it is below the cgroup of this
// process, whose limit so stays in force. Version 2 allows no limits below a cgroup with processes.
func cgroupOf(dir string) cgroup {
	own, _ := os.ReadFile("/proc/self/cgroup") // without it, making the cgroup fails
	if match := ownMemoryCgroup.FindSubmatch(own); match != nil {
		return cgroup(filepath.Join("/sys/fs/cgroup/memory", string(match[1]), filepath.Base(dir)))
	}
	return cgroup(filepath.Join("/sys/fs/cgroup", filepath.Base(dir)))
}

// create makes the cgroup of a run, and checks that it can limit memory.
func (c cgroup) create() error {
	if err := os.Mkdir(string(c), 0o755); err != nil {
		return err
	}
	if err := c.set("cgroup.subtree_control", "+memory"); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return c.limit(-1)
}

// set writes to an existing file of the cgroup.
func (c cgroup) set(name, value string) error {
	f, err := os.OpenFile(filepath.Join(string(c), name), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}

// limit sets the memory limit; -1 removes it.
func (c cgroup) limit(sizeBytes int) error {
	value := strconv.Itoa(sizeBytes)
	if err := c.set("memory.limit_in_bytes", value); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if sizeBytes < 0 {
		value = "max"
	}
	return c.set("memory.max", value)
}

// count returns the sum of the numbers that the first group of pattern matches in the files that exist.
func (c cgroup) count(pattern string, files ...string) (sum int) {
	for _, name := range files {
		text, _ := os.ReadFile(filepath.Join(string(c), name)) // each version has other files
		if match := regexp.MustCompile("(?m)^" + pattern + "$").FindSubmatch(text); match != nil {
			n, _ := strconv.Atoi(string(match[1])) // the group has only digits
			sum += n
		}
	}
	return sum
}

// prune removes the cgroups below c that have no process.
func (c cgroup) prune() {
	entries, _ := os.ReadDir(string(c)) // a missing cgroup has none
	for _, e := range entries {
		if e.IsDir() {
			_ = syscall.Rmdir(filepath.Join(string(c), e.Name())) // fails for a cgroup in use
		}
	}
}

// remove removes the cgroup of a run whose processes have ended.
func (c cgroup) remove() error {
	if _, err := os.Stat(string(c)); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	c.prune()
	return os.Remove(string(c))
}

// limitMemory leaves a node only a little more memory than it has. A process that starts meanwhile gets that much in all.
func (r *run) limitMemory(_ context.Context, t target) (ending, error) {
	n, sizeBytes := t.nodes[0], oneOf(t.rng, 256<<10, 512<<10, 1<<20, 4<<20)
	dir, err := os.MkdirTemp(string(cgroupOf(r.dir)), n.id+"-")
	if err != nil {
		return nil, err
	}
	c := cgroup(dir)
	if err := c.limit(sizeBytes); err != nil {
		return nil, err
	}
	n.excuse(true)
	n.setCgroup(c)
	r.limited++
	return func(context.Context) (evidence string, err error) {
		n.setCgroup("")
		err = c.limit(-1)
		hits := c.count(`(?:max )?(\d+)`, "memory.failcnt", "memory.memsw.failcnt", "memory.events")
		if kills := c.count(`oom_kill (\d+)`, "memory.oom_control", "memory.events"); hits+kills > 0 {
			evidence = fmt.Sprintf("allocations at the limit of %d KiB: %d, processes killed for it: %d", sizeBytes>>10, hits, kills)
		}
		if r.limited--; r.limited == 0 {
			cgroupOf(r.dir).prune()
		}
		return evidence, err
	}, nil
}

// setCgroup moves the node's process and its later ones into c. If c is empty, the process stays where it is.
func (n *node) setCgroup(c cgroup) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cgroup = c
	n.enterCgroupLocked()
}

func (n *node) enterCgroupLocked() {
	if n.cgroup != "" && n.process != nil {
		// The process may have ended just now. Any other failure shows as a fault without an effect.
		_ = n.cgroup.set("cgroup.procs", strconv.Itoa(n.process.Pid))
	}
}
