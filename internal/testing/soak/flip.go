//go:build linux

package soak

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/settkv/sett/internal/base/sleep"
)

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
		sleep.For(ctx, 500*time.Millisecond) // for the check of the tables that follows a start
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
