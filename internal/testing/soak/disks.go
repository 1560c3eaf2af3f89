//go:build linux

package soak

import (
	"context"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/settkv/sett/internal/testing/faultdisk"
)

// diskBytes is the size of a node's disk.
const diskBytes = 1 << 30

// openDisks opens a disk that can fail for each voter of the biggest cluster. After an error there are none.
func (r *run) openDisks() error {
	voters := slices.MaxFunc(r.modes, func(a, b mode) int { return a.voters - b.voters }).voters
	var err error
	for i := 0; i < voters && err == nil; i++ {
		var d *faultdisk.Disk
		if d, err = faultdisk.Open(filepath.Join(r.dir, workDir, "disk"+string(rune('1'+i))), diskBytes, self(roleDisk)); err == nil {
			r.disks = append(r.disks, d)
		}
	}
	for i := 0; i < voters && err == nil; i++ {
		err = r.disks[i].Mount()
	}
	if err != nil {
		return errors.Join(err, r.closeDisks())
	}
	return nil
}

func (r *run) closeDisks() error {
	var errs []error
	for _, d := range r.disks {
		errs = append(errs, d.Close())
	}
	r.disks = nil
	return errors.Join(errs...)
}

// files returns the paths of the node's files that are not empty, without data that it has put aside.
func (n *node) files() (paths []string) {
	// Files come and go during the walk, so errors are normal.
	_ = filepath.WalkDir(n.Dir, func(path string, e fs.DirEntry, _ error) error {
		if e == nil || strings.HasPrefix(e.Name(), "lost-") {
			return fs.SkipDir
		}
		if info, err := e.Info(); err == nil && info.Mode().IsRegular() && info.Size() > 0 {
			paths = append(paths, path)
		}
		return nil
	})
	return paths
}

// writeBack sends some dirty pages at the ends of the node's files to its disk, as the kernel may at any time.
func (n *node) writeBack(rng *rand.Rand) {
	for _, path := range n.files() {
		f, err := os.Open(path)
		if err != nil {
			continue
		}
		if info, err := f.Stat(); err == nil && rng.IntN(2) == 0 {
			from := max(0, info.Size()-rng.Int64N(oneOf[int64](rng, 16<<10, 256<<10)))
			_ = unix.SyncFileRange(int(f.Fd()), from, oneOf[int64](rng, 4<<10, 64<<10), unix.SYNC_FILE_RANGE_WRITE) // a hint
		}
		_ = f.Close() // only read
	}
}

// cutPower cuts the power of nodes, if possible during a flush of their disks. They lose their page cache too.
func (r *run) cutPower(_ context.Context, t target) (ending, error) {
	lost, errs := make([]int, len(t.nodes)), make([]error, len(t.nodes))
	var wg sync.WaitGroup
	for i, n := range t.nodes {
		n.hold()
		seed := t.rng.Uint64()
		wg.Go(func() {
			n.writeBack(rand.New(rand.NewPCG(seed, 1)))
			lost[i], errs[i] = n.disk.CutPower(faultdisk.Cut{Seed: seed, Within: 500 * time.Millisecond})
			n.end(syscall.SIGKILL)
			errs[i] = errors.Join(errs[i], n.disk.Mount())
		})
	}
	wg.Wait()
	return func(context.Context) (string, error) {
		sum := 0
		for i, n := range t.nodes {
			n.release()
			sum += lost[i]
		}
		return counted(sum, "unsynced bytes lost from disk caches"), nil
	}, errors.Join(errs...)
}

var lacksSpace = regexp.MustCompile(`(?im)(level=(WARN|ERROR)|^sett:).*(no space left|disk.* full|free space|bytes free|[KM]i?B free|are free).*`)

// fillDisk lets another file take most or all of the free space of a node's disk.
func (r *run) fillDisk(_ context.Context, t target) (ending, error) {
	n, leftBytes := t.nodes[0], oneOf[int64](t.rng, 0, 0, 1, 60, 200)<<20
	n.excuse(true)
	complaint := n.watchLog(lacksSpace)
	r.say("    %d MiB stay free", leftBytes>>20)
	filler, err := os.Create(filepath.Join(n.disk.Dir, "filler"))
	if err != nil {
		return nil, err
	}
	defer filler.Close()
	var stat unix.Statfs_t
	if err := unix.Statfs(n.disk.Dir, &stat); err != nil {
		return nil, err
	}
	// If the space doesn't suffice, the file takes all of it.
	freeBytes := int64(stat.Bavail * uint64(stat.Bsize))
	if err := unix.Fallocate(int(filler.Fd()), 0, 0, max(1, freeBytes-leftBytes)); err != nil && !errors.Is(err, unix.ENOSPC) {
		return nil, err
	}
	return func(context.Context) (string, error) {
		return complaint(), removeDurably(filler.Name())
	}, nil
}

// removeDurably removes a file, if a power cut hasn't, so that no later fault of the disk brings it back.
func removeDurably(path string) error {
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close()
	return errors.Join(os.RemoveAll(path), unix.Syncfs(int(dir.Fd())))
}

// failDisk makes requests to a node's disk fail. The fault ends with a restart of the node's machine, because ext4 may have
// turned read-only, and its page cache may hold data that the disk lacks.
func (r *run) failDisk(_ context.Context, t target) (ending, error) {
	n := t.nodes[0]
	n.excuse(true)
	before, err := n.disk.Fail(oneOf(t.rng,
		faultdisk.Failure{Writes: true},
		faultdisk.Failure{Writes: true, Reads: true},
		faultdisk.Failure{Writes: true, Containing: []byte(r.load.prefix)}))
	return func(context.Context) (evidence string, err error) {
		err = n.whileDown(func() error {
			// The count must not include the writes of the unmount, which must fail too: ext4 would trust blocks that were never written.
			after, err := n.disk.Fail(faultdisk.Failure{Writes: true})
			evidence = counted(after-before, "failed requests to the disk")
			return errors.Join(err, n.disk.Mount())
		})
		return evidence, err
	}, err
}
