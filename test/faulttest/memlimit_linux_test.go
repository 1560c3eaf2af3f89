package faulttest

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

// memoryCgroup makes a cgroup with a memory limit, and without swap.
func memoryCgroup(t *testing.T, limitBytes int) procs.Cgroup {
	t.Helper()
	parent := procs.CgroupOf(fmt.Sprint("sett-fault", os.Getpid()))
	t.Cleanup(func() { must(t, parent.Remove()) })
	long.Need(t, "a memory cgroup of its own", parent.Create(), os.ErrPermission, os.ErrNotExist, syscall.EROFS)
	cgroup, err := parent.Child("node", limitBytes)
	must(t, err)
	for _, name := range []string{"memory.swappiness", "memory.swap.max"} { // each version of cgroups has one
		if err := cgroup.Set(name, "0"); !errors.Is(err, os.ErrNotExist) {
			must(t, err)
		}
	}
	return cgroup
}

// advisedBytes returns the size of the mappings that ask for huge pages.
func advisedBytes(t *testing.T, smaps string) (sum int) {
	t.Helper()
	for mapping := range strings.SplitSeq(smaps, "\nSize:") {
		if strings.Contains(mapping, " hg") {
			var kib int
			_, err := fmt.Sscan(mapping, &kib)
			must(t, err)
			sum += kib << 10
		}
	}
	return sum
}

// TestRuntimeLimitFollowsTheCgroup: the Go runtime gets three quarters of the cgroup's memory, unless GOMEMLIMIT is set.
// Its heap gets huge pages from 64 to 128 MiB, unless that limit is small.
func TestRuntimeLimitFollowsTheCgroup(t *testing.T) {
	long.Test(t)
	for _, tt := range []struct {
		name, setting string
		want          float64
		hugeBytes     int
	}{
		{"without GOMEMLIMIT", "", 384 << 20, 64 << 20},
		{"lower GOMEMLIMIT", "200MiB", 200 << 20, 0},
		{"higher GOMEMLIMIT", "450MiB", 450 << 20, 64 << 20},
	} {
		t.Run(tt.name, func(t *testing.T) {
			cgroup, c := memoryCgroup(t, 512<<20), emptyCluster(t)
			t.Setenv("GOMEMLIMIT", tt.setting)
			if tt.setting == "" {
				c.must(os.Unsetenv("GOMEMLIMIT"))
			}
			n := c.add(mustBinary(t), "n1")
			n.Cgroup = cgroup
			c.start()
			got, present, err := blackbox.Metric(c.within(30*time.Second), n.URL, "go_gc_gomemlimit_bytes")
			c.must(err)
			if !present || got != tt.want {
				t.Errorf("the limit is %.0f bytes (reported: %v), want %.0f", got, present, tt.want)
			}
			maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps", n.Pid()))
			c.must(err)
			_, err = os.Stat("/sys/kernel/mm/transparent_hugepage")
			if huge := advisedBytes(t, string(maps)); err == nil && huge != tt.hugeBytes {
				t.Errorf("the node asks for %d bytes of huge pages, want %d", huge, tt.hugeBytes)
			}
		})
	}
}
