package faulttest

import (
	"net/http"
	"path/filepath"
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
	disks := []string{smallDisk(t, "2g"), smallDisk(t, "2g"), smallDisk(t, "2g")}
	c := emptyCluster(t)
	for i, id := range threeIDs {
		c.add(mustBinary(t), id).Dir = filepath.Join(disks[i], id)
	}
	c.start()
	full := c.leader()
	follower := c.others(full)[0]
	ask := func(method, target string) {
		t.Helper()
		c.insist(20*time.Second, method, follower.URL+target, "")
	}
	for range 3 {
		ask(http.MethodPut, "/v1/kv/k")
	}

	c.must(unix.Mount("tmpfs", filepath.Dir(full.Dir), "tmpfs", unix.MS_REMOUNT, "size=200m"))
	_, err := blackbox.AwaitLeader(c.within(20*time.Second), c.URLs(), full.ID)
	c.must(err)
	ask(http.MethodPut, "/v1/kv/more")
	ask(http.MethodGet, "/v1/kv/k?revision=2")
	c.mustRun()
}
