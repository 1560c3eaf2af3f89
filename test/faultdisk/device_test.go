package faultdisk

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/settkv/sett/test/check"
)

const partBytes = 64 << 10

// newDevice returns a device of two parts, all zeros.
func newDevice(t *testing.T) *device {
	t.Helper()
	image, err := os.Create(filepath.Join(t.TempDir(), "image"))
	check.Must(t, err)
	t.Cleanup(func() { image.Close() })
	check.Must(t, image.Truncate(2*partBytes))
	return &device{image: image}
}

func TestPowerCutLosesOnlyUnflushedSectors(t *testing.T) {
	ones, got := bytes.Repeat([]byte{1}, partBytes), make([]byte, 2*partBytes)
	torn := false
	for seed := range uint64(20) {
		d := newDevice(t)
		if err := errors.Join(d.write(ones, 0), d.flush(), d.write(ones, partBytes), d.read(got, 0)); err != nil || bytes.Contains(got, []byte{0}) {
			t.Fatalf("seed %d: a read misses a write: %v", seed, err)
		}
		var lost int
		check.Must(t, d.CutPower(Cut{Seed: seed}, &lost))
		if d.write(ones, partBytes) == nil || d.flush() == nil {
			t.Errorf("seed %d: the disk works without power", seed)
		}
		check.Must(t, d.Set(Failure{}, new(int)), d.read(got, 0))
		if zeros := bytes.Count(got, []byte{0}); !bytes.Equal(got[:partBytes], ones) || zeros != lost {
			t.Errorf("seed %d: %d bytes are lost, want %d and none that was flushed", seed, zeros, lost)
		}
		torn = torn || 0 < lost && lost < partBytes
	}
	if !torn {
		t.Error("no cut tore a write")
	}
}

func TestPowerCutKeepsOrLosesTheWholeSuperblock(t *testing.T) {
	ones, superblock := bytes.Repeat([]byte{1}, partBytes), make([]byte, 1024)
	outcomes := map[int]bool{}
	for seed := range uint64(40) {
		d := newDevice(t)
		check.Must(t, d.write(ones, 0), d.CutPower(Cut{Seed: seed}, new(int)), d.Set(Failure{}, new(int)), d.read(superblock, 1024))
		kept := bytes.Count(superblock, []byte{1})
		if kept != 0 && kept != len(superblock) {
			t.Errorf("seed %d: %d bytes of the superblock are kept, want all or none", seed, kept)
		}
		outcomes[kept] = true
	}
	if !outcomes[0] || !outcomes[len(superblock)] {
		t.Error("want a cut that keeps the superblock, and one that loses it")
	}
}

func TestOnlySelectedRequestsFail(t *testing.T) {
	d := newDevice(t)
	var failed int
	d.Set(Failure{Writes: true, Containing: []byte("value")}, &failed)
	if d.write([]byte("a value"), 0) == nil || d.write([]byte("inode"), 0) != nil || d.read(make([]byte, 1), 0) != nil {
		t.Error("want an error for the write with the value, and for no other request")
	}
	if d.Set(Failure{}, &failed); failed != 1 {
		t.Errorf("%d requests are counted as failed, want 1", failed)
	}
}
