package faultdisk

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"sync"
	"time"
)

// Failure selects the requests that fail with an I/O error. The zero value selects none.
type Failure struct {
	Reads, Writes bool
	// Containing limits the failing writes to those with these bytes. A test can so spare the file system's own blocks.
	Containing []byte
}

// Cut describes a power cut.
type Cut struct {
	// Seed decides at which of the next flushes the power fails, and which sectors survive.
	Seed uint64
	// Within is the time after which the power fails without that flush.
	Within time.Duration
}

var errFailed = errors.New("the disk has failed")

// superblockEnd is the offset at which ext4's superblock ends. A power cut treats all bytes before it as one sector.
// The superblock has one checksum for two sectors of 512 bytes, and the kernel checks it before it replays the journal.
// So a file system with a torn superblock can't be mounted.
const superblockEnd = 2048

// write is a write in the cache.
type write struct {
	offset int64
	data   []byte
}

// device is a disk with a volatile write cache. It is safe for concurrent use.
type device struct {
	image *os.File // the durable sectors

	mu      sync.Mutex
	cache   []write
	failure Failure
	failed  int           // requests that failure has rejected
	flushes int           // flushes until the power fails; 0 if no cut is due
	off     bool          // the power has failed
	wentOff chan struct{} // closed when a flush sets off
}

func (d *device) read(p []byte, offset int64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.admitLocked(d.failure.Reads); err != nil {
		return err
	}
	if _, err := d.image.ReadAt(p, offset); err != nil {
		return err
	}
	for _, w := range d.cache {
		if from, to := max(w.offset, offset), min(w.offset+int64(len(w.data)), offset+int64(len(p))); from < to {
			copy(p[from-offset:to-offset], w.data[from-w.offset:])
		}
	}
	return nil
}

func (d *device) write(p []byte, offset int64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.admitLocked(d.failure.Writes && bytes.Contains(p, d.failure.Containing)); err != nil {
		return err
	}
	d.cache = append(d.cache, write{offset, bytes.Clone(p)})
	return nil
}

func (d *device) flush() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.flushes > 0 && len(d.cache) > 0 {
		if d.flushes--; d.flushes == 0 {
			d.off = true
			close(d.wentOff)
		}
	}
	if d.off {
		return errFailed
	}
	for _, w := range d.cache {
		if _, err := d.image.WriteAt(w.data, w.offset); err != nil {
			return err
		}
	}
	d.cache = nil
	return nil
}

func (d *device) admitLocked(selected bool) error {
	switch {
	case d.off:
		return errFailed
	case selected:
		d.failed++
		return errFailed
	}
	return nil
}

// CutPower blocks until the power has failed, and reports how many cached bytes were lost. It is a method for net/rpc.
func (d *device) CutPower(c Cut, lostBytes *int) error {
	rng := rand.New(rand.NewPCG(c.Seed, 0))
	wentOff := make(chan struct{})
	d.mu.Lock()
	d.flushes, d.wentOff = 1+rng.IntN(6), wentOff
	d.mu.Unlock()
	select {
	case <-wentOff:
	case <-time.After(c.Within):
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	cache := d.cache
	d.cache, d.flushes, d.off = nil, 0, true
	survives, sectorBytes := []float64{0, 0.5, 0.5, 0.8}[rng.IntN(4)], []int64{512, 4096}[rng.IntN(2)]
	for _, w := range cache {
		for len(w.data) > 0 {
			size := min(max(sectorBytes, superblockEnd-w.offset), int64(len(w.data)))
			sector := w.data[:size]
			if rng.Float64() >= survives {
				*lostBytes += len(sector)
			} else if _, err := d.image.WriteAt(sector, w.offset); err != nil {
				return err
			}
			w = write{w.offset + size, w.data[size:]}
		}
	}
	return nil
}

// Set turns the power on and replaces the failure. It reports how many requests all failures have rejected so far. It is a
// method for net/rpc.
func (d *device) Set(f Failure, failed *int) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.failure, d.off, *failed = f, false, d.failed
	return nil
}
