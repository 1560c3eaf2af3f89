package procs

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
)

// Cgroup is the directory of a memory cgroup, of version 1 or 2.
type Cgroup string

var ownMemoryCgroup = regexp.MustCompile(`(?m)^\d+:memory:(.*)$`)

// CgroupOf returns the cgroup under which the run in dir makes its cgroups. With version 1 it is below the cgroup of this
// process, whose limit so stays in force. Version 2 allows no limits below a cgroup with processes.
func CgroupOf(dir string) Cgroup {
	own, _ := os.ReadFile("/proc/self/cgroup") // without it, making the cgroup fails
	if match := ownMemoryCgroup.FindSubmatch(own); match != nil {
		return Cgroup(filepath.Join("/sys/fs/cgroup/memory", string(match[1]), filepath.Base(dir)))
	}
	return Cgroup(filepath.Join("/sys/fs/cgroup", filepath.Base(dir)))
}

// Create makes the cgroup of a run, and checks that it can limit memory.
func (c Cgroup) Create() error {
	if err := os.Mkdir(string(c), 0o755); err != nil {
		return err
	}
	if err := c.Set("cgroup.subtree_control", "+memory"); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return c.Limit(-1)
}

// Child makes a cgroup below c, with a memory limit. Its name begins with prefix.
func (c Cgroup) Child(prefix string, limitBytes int) (Cgroup, error) {
	dir, err := os.MkdirTemp(string(c), prefix+"-")
	if err != nil {
		return "", err
	}
	return Cgroup(dir), Cgroup(dir).Limit(limitBytes)
}

// Set writes to an existing file of the cgroup.
func (c Cgroup) Set(name, value string) error {
	f, err := os.OpenFile(filepath.Join(string(c), name), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}

// Limit sets the memory limit; -1 removes it.
func (c Cgroup) Limit(sizeBytes int) error {
	value := strconv.Itoa(sizeBytes)
	if err := c.Set("memory.limit_in_bytes", value); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if sizeBytes < 0 {
		value = "max"
	}
	return c.Set("memory.max", value)
}

// Count returns the sum of the numbers that the first group of pattern matches in the files that exist.
func (c Cgroup) Count(pattern string, files ...string) (sum int) {
	for _, name := range files {
		text, _ := os.ReadFile(filepath.Join(string(c), name)) // each version has other files
		if match := regexp.MustCompile("(?m)^" + pattern + "$").FindSubmatch(text); match != nil {
			n, _ := strconv.Atoi(string(match[1])) // the group has only digits
			sum += n
		}
	}
	return sum
}

// Prune removes the cgroups below c that have no process.
func (c Cgroup) Prune() {
	entries, _ := os.ReadDir(string(c)) // a missing cgroup has none
	for _, e := range entries {
		if e.IsDir() {
			_ = os.Remove(filepath.Join(string(c), e.Name())) // fails for a cgroup in use
		}
	}
}

// Remove removes the cgroup of a run whose processes have ended.
func (c Cgroup) Remove() error {
	if _, err := os.Stat(string(c)); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	c.Prune()
	return os.Remove(string(c))
}
