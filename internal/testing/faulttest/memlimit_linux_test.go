package faulttest

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/internal/testing/long"
)

// memoryCgroup makes a cgroup with a memory limit and returns its directory. With version 1 it is below the cgroup of this
// process, whose limit so stays in force. Version 2 allows no limits below a cgroup with processes.
func memoryCgroup(t *testing.T, limitBytes int) string {
	t.Helper()
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		t.Skipf("SKIPPED: this system has no cgroups: %v", err)
	}
	parent, limitFile := "/sys/fs/cgroup", "memory.max"
	if match := regexp.MustCompile(`(?m)^\d+:memory:(.*)$`).FindSubmatch(own); match != nil {
		parent, limitFile = filepath.Join(parent, "memory", string(match[1])), "memory.limit_in_bytes"
	}
	dir, err := os.MkdirTemp(parent, "sett-fault")
	if err != nil {
		t.Skipf("SKIPPED: a cgroup of its own needs root: %v", err)
	}
	t.Cleanup(func() {
		if err := os.Remove(dir); err != nil {
			t.Error(err)
		}
	})
	limitFile = filepath.Join(dir, limitFile)
	if _, err := os.Stat(limitFile); err != nil {
		t.Skipf("SKIPPED: new cgroups can't limit memory: %v", err)
	}
	if err := os.WriteFile(limitFile, []byte(strconv.Itoa(limitBytes)), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

// TestRuntimeLimitFollowsTheCgroup: the Go runtime gets three quarters of the cgroup's memory, unless GOMEMLIMIT is set.
func TestRuntimeLimitFollowsTheCgroup(t *testing.T) {
	long.Test(t)
	for _, tt := range []struct {
		name, setting string
		want          float64
	}{
		{"without GOMEMLIMIT", "", 384 << 20},
		{"lower GOMEMLIMIT", "200MiB", 200 << 20},
		{"higher GOMEMLIMIT", "450MiB", 450 << 20},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c, cgroup := &cluster{t: t}, memoryCgroup(t, 512<<20)
			t.Setenv("GOMEMLIMIT", tt.setting)
			if tt.setting == "" {
				c.must(os.Unsetenv("GOMEMLIMIT"))
			}
			bin, err := binary()
			c.must(err)
			// The node reads its limit at the start, so a shell enters the cgroup and then becomes the node.
			n := c.add("sh", "n1", t.TempDir())
			n.args = append([]string{"-c", `echo $$ > "$0/cgroup.procs" && exec "$@"`, cgroup, bin}, n.args...)
			c.start("--bootstrap-expect", "1")
			got, present, err := blackbox.Metric(c.within(30*time.Second), n.url, "go_gc_gomemlimit_bytes")
			c.must(err)
			if !present || got != tt.want {
				t.Errorf("the limit is %.0f bytes (reported: %v), want %.0f", got, present, tt.want)
			}
		})
	}
}
