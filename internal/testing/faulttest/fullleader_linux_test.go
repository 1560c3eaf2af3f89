package faulttest

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/internal/testing/long"
)

// TestFaultLeaderWithAFullDiskHandsOver shrinks the disk of the leader alone. The others must accept growth and keep their
// history.
func TestFaultLeaderWithAFullDiskHandsOver(t *testing.T) {
	long.Test(t)
	t.Parallel()
	bin := mustBinary(t)
	c := &cluster{t: t}
	var join []string
	for _, id := range []string{"n1", "n2", "n3"} {
		disk := t.TempDir()
		long.Need(t, "a disk of its own", unix.Mount("tmpfs", disk, "tmpfs", 0, "size=2g"), os.ErrPermission)
		t.Cleanup(func() {
			if err := unix.Unmount(disk, unix.MNT_DETACH); err != nil {
				t.Error(err)
			}
		})
		join = append(join, argument(c.add(bin, id, disk), "--gossip-addr"))
	}
	c.start("--bootstrap-expect", "3", "--join", strings.Join(join, ","))
	full := c.leader()
	follower := c.others(full)[0]
	ask := func(method, target string) {
		t.Helper()
		c.must(blackbox.Await(c.within(20*time.Second), method+" "+target, func(ctx context.Context) error {
			_, err := blackbox.Fetch(ctx, method, follower.url+target)
			return err
		}))
	}
	for range 3 {
		ask(http.MethodPut, "/v1/kv/k")
	}

	c.must(unix.Mount("tmpfs", filepath.Dir(full.dir), "tmpfs", unix.MS_REMOUNT, "size=200m"))
	_, err := blackbox.AwaitLeader(c.within(20*time.Second), c.urls, full.id)
	c.must(err)
	ask(http.MethodPut, "/v1/kv/more")
	ask(http.MethodGet, "/v1/kv/k?revision=2")
	c.mustRun()
}
