package snapshot

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/kv"
)

func TestInstallNeedsOnlyTheSpaceOfItsTables(t *testing.T) {
	leader := startMachine(t, nil)
	leader.fill(10)
	for i := range 50 {
		leader.put(strings.Repeat("compressible", 5000), fmt.Sprint("big", i))
	}
	meta, stream := leader.stream()
	const reserve = 128 << 20
	disk, attempts := uint64(reserve+64<<10), 0
	follower := startMachine(t, func(c *StoreConfig) {
		c.Engine.MinFreeBytes, c.Engine.Compression = reserve, "snappy"
		c.freeBytes = func(dir string) (uint64, error) {
			used, err := files.DirBytes(dir)
			return disk - used, err
		}
		c.step = func(name string) {
			if name == "install: directory created" {
				attempts++
			}
		}
	})
	s := follower.store
	for range 2 { // the second stream is rejected without a write
		_, err := receive(s, meta, bytes.NewReader(stream))
		index, _, kept := s.InstallFailure()
		if !errors.Is(err, kv.ErrDiskFull) || !errors.Is(err, kept) || index != meta.Index || attempts != 1 {
			t.Fatalf("after %d attempts: %v; kept for index %d: %v", attempts, err, index, kept)
		}
	}
	disk += retryBytes
	mustInstall(t, s, meta, stream)
	if _, _, err := s.InstallFailure(); err != nil {
		t.Error(err)
	}
	// The disk has space for one and a half copies, which is far less than the stream.
	used, err := files.DirBytes(s.cfg.Dir)
	if err != nil || used > uint64(len(stream))/4 {
		t.Fatalf("a stream of %d bytes takes %d: %v", len(stream), used, err)
	}
	disk = reserve + used*3/2
	mustInstall(t, s, meta, stream)
	holds(t, s, leader)
}

func TestRejectedStreamIsMeasured(t *testing.T) {
	leader := startMachine(t, nil)
	leader.fill(10)
	for i := range 60 { // the beginning compresses much better than the rest
		leader.put(strings.Repeat("compressible", 5000), fmt.Sprint("a", i))
		noise := make([]byte, 1000*i)
		rand.Read(noise)
		leader.put(string(noise), fmt.Sprint("b", i))
	}
	meta, stream := leader.stream()
	const reserve = 128 << 20
	for _, compression := range []string{"", "none", "zstd"} {
		var free uint64
		s := startMachine(t, func(c *StoreConfig) {
			c.Engine.MinFreeBytes, c.Engine.Compression = reserve, compression
			c.freeBytes = func(string) (uint64, error) { return free, nil }
		}).store
		measure := func(stream []byte) uint64 {
			_, _ = receive(s, meta, bytes.NewReader(stream)) // the store keeps the error
			_, needBytes, _ := s.InstallFailure()
			return needBytes
		}
		if needBytes := measure(stream[:len(stream)/2]); needBytes != 0 {
			t.Errorf("a truncated stream needs %d bytes", needBytes)
		}
		free = measure(stream)
		mustInstall(t, s, meta, stream)
		used, _ := s.Engine().Sizes()
		if measured := free - reserve - otherFilesBytes; measured < used || measured > used+used/10 {
			t.Errorf("compression %q: the tables take %d bytes, but %d were measured", compression, used, measured)
		}
	}
}
