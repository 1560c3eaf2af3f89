package engine

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
)

// threadDiskBytes returns how many bytes the calling thread has read from disks.
func threadDiskBytes(t *testing.T) int64 {
	t.Helper()
	var usage syscall.Rusage
	must(t, syscall.Getrusage(syscall.RUSAGE_THREAD, &usage))
	return 512 * int64(usage.Inblock) //nolint:unconvert // it is smaller on 32-bit systems
}

// diskDir returns a temporary directory on a disk. TMPDIR is often in memory, where nothing counts as a disk read.
func diskDir(t *testing.T) string {
	t.Helper()
	const tmpfsMagic = 0x01021994
	for _, parent := range []string{os.TempDir(), "/var/tmp", "."} {
		var fs syscall.Statfs_t
		if syscall.Statfs(parent, &fs) != nil || fs.Type == tmpfsMagic {
			continue
		}
		if dir, err := os.MkdirTemp(parent, "sett-cold-"); err == nil {
			t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
			return dir
		}
	}
	t.Skip("SKIPPED: found no writable directory on a disk")
	return ""
}

// TestColdGetReadsOneBlock: the kernel's read-ahead around a mapped page would make these gets read many times
// as much.
func TestColdGetReadsOneBlock(t *testing.T) {
	const keys, gets = 1500, 10
	dir := filepath.Join(diskDir(t), "db")
	e := open(t, dir)
	value := string(noise(4 << 10))
	for i := range keys {
		commitAll(t, e, "", put(fmt.Sprintf("d%04d", i), value))
	}
	must(t, e.Close())
	r := read(t, open(t, dir))
	DropCached(dir)

	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	before := threadDiskBytes(t)
	for i := range gets {
		got, _, err := r.Get(fmt.Appendf(nil, "d%04d", (2*i+1)*keys/gets/2+i))
		if err != nil || string(got) != value {
			t.Fatalf("get %d: %d bytes, %v", i, len(got), err)
		}
	}
	each := (threadDiskBytes(t) - before) / gets
	t.Logf("a get reads %d bytes", each)
	if each == 0 {
		t.Skipf("SKIPPED: %s is not on a disk that counts reads", dir)
	}
	if each > 48<<10 {
		t.Errorf("a get of 4 KiB reads %d KiB from the disk", each>>10)
	}
}
