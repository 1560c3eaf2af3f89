//go:build linux

package soak

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/faultdisk"
	"github.com/settkv/sett/test/procs"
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

// revertDisk replaces a node's data by an older copy, at the worst moment at which Sett promises to lose nothing.
//
// The largest minority of the nodes is down while the victim and the others, the witnesses, acknowledge writes. The
// victim forgets these writes, and starts together with that minority. They are a majority that lacks the writes. The
// witnesses respond to them, which is the condition of the promise. But mostly the witnesses can't connect to anybody
// for a while, so that none of them wins the election by luck.
func (r *run) revertDisk(ctx context.Context, t target) (ending, error) {
	n := t.nodes[0]
	others := r.othersThan(n, t.rng)
	lagging, witnesses := others[:r.voters-r.quorum()], others[r.voters-r.quorum():]
	old := n.Dir + ".old"
	if err := n.copyData(ctx, old); err != nil {
		return nil, err
	}
	r.say("    %s misses the next writes", names(lagging))
	restartLagging := takeDown(lagging, syscall.SIGKILL)
	if err := r.await(ctx, "a write without "+names(lagging), n.serves); err != nil {
		return nil, err
	}
	wait.For(ctx, time.Second) // for the writes of the load
	if err := r.awaitServing(ctx, witnesses); err != nil {
		return nil, err
	}
	restartVictim := takeDown(t.nodes, syscall.SIGKILL)
	if err := errors.Join(n.wipe(), os.Rename(old, n.Dir), removeDurably(old)); err != nil {
		return nil, err
	}
	var ways []way
	if t.rng.IntN(4) > 0 {
		r.say("    %s only responds", names(witnesses))
		ways = waysFrom(witnesses, r.nodes)
	}
	reconnect, err := r.cut(ways, "")
	if err != nil {
		return nil, err
	}
	_, _ = restartLagging(ctx) // it never fails
	_, _ = restartVictim(ctx)  // as above
	election, cancel := r.clock.within(ctx, 4*time.Second)
	defer cancel()
	<-election.Done()
	_, err = reconnect(ctx)
	return func(ctx context.Context) (string, error) {
		// The next fault may take the witnesses away, so all nodes must have the writes again.
		return "it started with older data, and all nodes serve again", r.awaitServing(ctx, r.nodes)
	}, err
}

// awaitServing waits until each of the nodes has served a write and a linearizable read.
func (r *run) awaitServing(ctx context.Context, nodes []*node) error {
	for _, n := range nodes {
		if err := r.await(ctx, n.ID+" to serve", n.serves); err != nil {
			return err
		}
	}
	return nil
}

// copyData copies the data directory of a running node as it is at one moment, as a snapshot of its disk does.
func (n *node) copyData(ctx context.Context, to string) error {
	n.mu.Lock()
	process := n.Process
	n.mu.Unlock()
	if process == nil || !n.signal(syscall.SIGSTOP) {
		return fmt.Errorf("%s is not running", n.ID)
	}
	defer n.signal(syscall.SIGCONT)
	// The signal takes effect later. WNOWAIT leaves an exit to the supervisor.
	const stopped = unix.WSTOPPED | unix.WEXITED | unix.WNOWAIT
	if err := unix.Waitid(unix.P_PID, process.Pid(), &unix.Siginfo{}, stopped, nil); err != nil {
		return fmt.Errorf("wait until %s has stopped: %w", n.ID, err)
	}
	_, err := procs.Run(ctx, "cp", "-a", "--sparse=always", n.Dir, to)
	return err
}

// flip is a flipped bit in a file.
type flip struct {
	path   string
	offset int64
	mask   byte
	// around is the bytes from aroundOffset on, with the flipped bit. They tell whether the file still has the flip.
	around       []byte
	aroundOffset int64
	// key is the key at whose entry the flip aims, or "".
	key string
}

var reportsCorruption = regexp.MustCompile(`(?im)(level=(WARN|ERROR)|^sett:|^panic:).*(corrupt|damage|checksum|digest).*`)

// flipBit flips one bit in a file of a node, and reads all keys through that node. The flip has an effect if the node reports it.
func (r *run) flipBit(ctx context.Context, t target) (ending, error) {
	n := t.nodes[0]
	n.excuse(true)
	report := n.watchLog(reportsCorruption)
	f, ok := drawFlip(t.rng, n.files())
	if flipped := ok && f.toggle() == nil; !flipped { // the node may have removed the file
		return func(context.Context) (string, error) { return "", nil }, nil
	}
	r.say("    bit %#02x at offset %d of %s %s", f.mask, f.offset, strings.TrimPrefix(f.path, n.Dir+"/"), f.key)
	restart := oneOf(t.rng, syscall.SIGKILL, syscall.SIGTERM)
	return func(ctx context.Context) (string, error) {
		if err := r.readThrough(ctx, n, f.key); err != nil {
			return "", err
		}
		if report() == "" && f.present() { // a node reads most of its files only when it starts
			if _, err := takeDown(t.nodes, restart)(ctx); err != nil {
				return "", err
			}
		}
		err := r.outlive(ctx, n, f)
		return report(), err
	}, r.readThrough(ctx, n, f.key)
}

// outlive waits until the node has got rid of a flip or works with it. It then removes the flip, which could otherwise add up
// with a later one to the loss of a majority.
func (r *run) outlive(ctx context.Context, n *node, f flip) error {
	err := r.await(ctx, n.ID+" to heal", func(ctx context.Context) error {
		if !f.present() {
			return nil
		}
		if err := n.ready(ctx); err != nil {
			return err
		}
		wait.For(ctx, 500*time.Millisecond) // for the check of the tables that follows a start
		return n.ready(ctx)
	})
	if err != nil || !f.present() {
		return err
	}
	if err := r.readThrough(ctx, n, f.key); err != nil {
		return err
	}
	return n.whileDown(func() error {
		if !f.present() {
			return nil
		}
		return f.toggle()
	})
}

// readThrough reads one key, if it isn't "", and then all keys through a node. The node may fail, but must not respond wrongly.
func (r *run) readThrough(ctx context.Context, n *node, key string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if key != "" {
		got, err := call(ctx, http.MethodGet, n.URL+"/v1/kv/"+key, nil)
		if want := r.content.keys[key].Value; err == nil && !bytes.Equal(got, want) || bytes.Contains(got, []byte(`"code":"not-found"`)) {
			return fmt.Errorf("wrong response to a linearizable read of %s through %s: want %q, got %s", key, n.ID, want, got)
		}
	}
	// During a restore two contents are right.
	if got, err := n.list(ctx); err == nil && r.restoring == nil {
		if err := r.content.unchanged(got, r.load.prefix); err != nil {
			return fmt.Errorf("wrong response to a listing through %s:\n%w", n.ID, err)
		}
	}
	return nil
}

var numbers = regexp.MustCompile(`\d+`)

// drawFlip chooses a bit in one of the files. Values fill most of a file, so half of the flips aim at the entry of a key in a table.
func drawFlip(rng *rand.Rand, paths []string) (flip, bool) {
	if rng.IntN(2) == 0 {
		const suffixBytes = 16
		key := stillKey(rng.IntN(stillKeys))
		for _, i := range rng.Perm(len(paths)) {
			if filepath.Ext(paths[i]) != ".sst" {
				continue
			}
			data, _ := os.ReadFile(paths[i]) // a removed table has no key
			if at := bytes.Index(data, []byte(key[len(key)-suffixBytes:])); at >= 0 {
				f := newFlip(rng, paths[i], data, min(at+rng.IntN(2*suffixBytes), len(data)-1))
				f.key = key
				return f, true
			}
		}
	}
	// Choose a sort of file first, so that the one manifest is hit as often as the many tables.
	sorts := map[string][]string{}
	for _, path := range paths {
		name := numbers.ReplaceAllString(path, "")
		sorts[name] = append(sorts[name], path)
	}
	if len(sorts) == 0 {
		return flip{}, false
	}
	path := oneOf(rng, sorts[oneOf(rng, slices.Sorted(maps.Keys(sorts))...)]...)
	data, err := os.ReadFile(path)
	if err != nil || len(data) == 0 {
		return flip{}, false
	}
	return newFlip(rng, path, data, rng.IntN(len(data))), true
}

// newFlip returns the flip of a bit in data[at], where data is the content of the file.
func newFlip(rng *rand.Rand, path string, data []byte, at int) flip {
	from := max(0, at-64)
	f := flip{path: path, offset: int64(at), mask: 1 << rng.IntN(8), around: bytes.Clone(data[from:min(at+64, len(data))]), aroundOffset: int64(from)}
	f.around[at-from] ^= f.mask
	return f
}

// toggle flips the bit, durably.
func (f flip) toggle() error {
	file, err := os.OpenFile(f.path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	var b [1]byte
	if _, err := file.ReadAt(b[:], f.offset); err != nil {
		return err
	}
	b[0] ^= f.mask
	_, err = file.WriteAt(b[:], f.offset)
	return errors.Join(err, file.Sync())
}

// present reports whether the file still has the flipped bit.
func (f flip) present() bool {
	file, err := os.Open(f.path)
	if err != nil {
		return false
	}
	defer file.Close()
	now := make([]byte, len(f.around))
	_, err = file.ReadAt(now, f.aroundOffset)
	return err == nil && bytes.Equal(now, f.around)
}
