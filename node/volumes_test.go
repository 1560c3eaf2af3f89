package node

import (
	"strings"
	"testing"
	"testing/synctest"
)

func TestUnsafeMountsAreFound(t *testing.T) {
	const mounts = `tmpfs /run tmpfs rw 0 0
overlay / overlay rw,lowerdir=/a 0 0
/dev/a /run/disk ext4 rw,data=ordered 0 0
/dev/b /fast\040disk ext4 rw,data=writeback 0 0
/dev/c /covered ext4 rw 0 0
/dev/d /covered ext4 rw,nobarrier,relatime 0 0
`
	for path, want := range map[string]string{
		"/run/sett": "tmpfs", "/running": "container", "/run/disk": "", "/run/disk/sett": "",
		"/fast disk/sett": "data=writeback", "/covered/sett": "nobarrier",
	} {
		if got := unsafeMount(mounts, path); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: %q, want %q", path, got, want)
		}
	}
}

func TestStartDoesNotWaitForAHangingTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // it fails if all goroutines are blocked
		server := make(chan bool)
		defer close(server)
		if unlessHanging(targetPatience, func() bool { return <-server }) ||
			!unlessHanging(targetPatience, func() bool { return true }) {
			t.Error("wrong result")
		}
	})
}
