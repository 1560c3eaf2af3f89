package engine

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/test/long"
)

// threadDiskBytes returns how many bytes the calling thread has read from disks.
func threadDiskBytes(t *testing.T) int64 {
	t.Helper()
	var usage syscall.Rusage
	must(t, syscall.Getrusage(syscall.RUSAGE_THREAD, &usage))
	return 512 * int64(usage.Inblock) //nolint:unconvert // it is smaller on 32-bit systems
}

var errNoDisk = errors.New("no writable directory is on a disk that counts reads")

// diskDir returns a temporary directory on a disk that counts reads. TMPDIR is often in memory.
func diskDir(t *testing.T) (string, error) {
	t.Helper()
	for _, parent := range []string{os.TempDir(), "/var/tmp", "."} {
		dir, err := os.MkdirTemp(parent, "sett-cold-")
		if errors.Is(err, os.ErrNotExist) || errors.Is(err, os.ErrPermission) || errors.Is(err, syscall.EROFS) {
			continue
		}
		must(t, err)
		t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
		if countsReads(t, dir) {
			return dir, nil
		}
	}
	return "", errNoDisk
}

// countsReads reports whether a read past the page cache in dir counts as a disk read. It uses none of the code under
// test, so that a broken DropCached can't cause a skip.
func countsReads(t *testing.T, dir string) bool {
	t.Helper()
	const size = 64 << 10
	path := filepath.Join(dir, "probe")
	must(t, os.WriteFile(path, noise(size), 0o600))
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_DIRECT, 0)
	if errors.Is(err, syscall.EINVAL) {
		return false // the file system has no direct reads
	}
	must(t, err)
	defer f.Close()
	aligned, err := syscall.Mmap(-1, 0, size, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE)
	must(t, err)
	defer func() { must(t, syscall.Munmap(aligned)) }()

	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	before := threadDiskBytes(t)
	_, err = io.ReadFull(f, aligned)
	must(t, err)
	return threadDiskBytes(t)-before >= size
}

// coldReader returns a reader of so many keys from d0000 on, which are not in the page cache, and the value of each.
func coldReader(t *testing.T, keys int) (*Reader, string) {
	t.Helper()
	disk, err := diskDir(t)
	long.Need(t, "a disk", err, errNoDisk)
	dir := filepath.Join(disk, "db")
	e := open(t, dir)
	value := string(noise(4 << 10))
	for i := range keys {
		commitAll(t, e, "", put(fmt.Sprintf("d%04d", i), value))
	}
	must(t, e.Close())
	r := read(t, open(t, dir))
	dbdir.DropCached(dir)
	return r, value
}

// TestColdGetReadsOneBlock: the kernel's read-ahead around a mapped page would make these gets read many times
// as much.
func TestColdGetReadsOneBlock(t *testing.T) {
	const keys, gets = 1500, 10
	r, value := coldReader(t, keys)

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
		t.Error("the gets read nothing from the disk, so DropCached has left the tables in the page cache")
	}
	if each > 48<<10 {
		t.Errorf("a get of 4 KiB reads %d KiB from the disk", each>>10)
	}
}

func TestPrefetchReadsTheBlocksOfAGet(t *testing.T) {
	const keys, step = 1500, 37 // a prime, so that some keys begin their block
	r, value := coldReader(t, keys)

	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var cold []string
	for i := step; i < keys; i += step {
		key := fmt.Appendf(nil, "d%04d", i)
		r.Prefetch(key)
		before := threadDiskBytes(t)
		got, _, err := r.Get(key)
		if err != nil || string(got) != value {
			t.Fatalf("%s: %d bytes, %v", key, len(got), err)
		}
		if threadDiskBytes(t) > before {
			cold = append(cold, string(key))
		}
	}
	if len(cold) > keys/step/8 { // a few may also read the index of a table
		t.Errorf("the gets of %v have read from the disk themselves", cold)
	}
}
