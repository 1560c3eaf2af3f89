package engine

import (
	"fmt"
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

// TestColdGetReadsOneBlock: the kernel's read-ahead around a mapped page would make these gets read many times
// as much.
func TestColdGetReadsOneBlock(t *testing.T) {
	const keys, gets = 1500, 10
	dir := freshDir(t)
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
		t.Skip("SKIPPED: the temporary folder is not on a disk that counts reads")
	}
	if each > 48<<10 {
		t.Errorf("a get of 4 KiB reads %d KiB from the disk", each>>10)
	}
}
