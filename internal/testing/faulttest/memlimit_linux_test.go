package faulttest

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/internal/testing/long"
	"github.com/settkv/sett/internal/testing/procs"
)

// memoryCgroup makes a cgroup with a memory limit and returns its directory.
func memoryCgroup(t *testing.T, limitBytes int) string {
	t.Helper()
	parent := procs.CgroupOf(fmt.Sprint("sett-fault", os.Getpid()))
	t.Cleanup(func() {
		if err := parent.Remove(); err != nil {
			t.Error(err)
		}
	})
	long.Need(t, "a memory cgroup of its own", parent.Create(), os.ErrPermission, os.ErrNotExist, syscall.EROFS)
	dir := filepath.Join(string(parent), "node")
	if err := errors.Join(os.Mkdir(dir, 0o755), procs.Cgroup(dir).Limit(limitBytes)); err != nil {
		t.Fatal(err)
	}
	return dir
}

// TestRuntimeLimitFollowsTheCgroup: the Go runtime gets three quarters of the cgroup's memory, unless GOMEMLIMIT is set.
// Its heap gets huge pages unless that limit is small.
func TestRuntimeLimitFollowsTheCgroup(t *testing.T) {
	long.Test(t)
	for _, tt := range []struct {
		name, setting string
		want          float64
		huge          bool
	}{
		{"without GOMEMLIMIT", "", 384 << 20, true},
		{"lower GOMEMLIMIT", "200MiB", 200 << 20, false},
		{"higher GOMEMLIMIT", "450MiB", 450 << 20, true},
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
			maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps", n.cmd.Process.Pid))
			c.must(err)
			_, err = os.Stat("/sys/kernel/mm/transparent_hugepage")
			if huge := bytes.Contains(maps, []byte(" hg")); err == nil && huge != tt.huge {
				t.Errorf("the node asks for huge pages: %v, want %v", huge, tt.huge)
			}
		})
	}
}
