package replica

import (
	"context"
	"sync"
	"time"

	"github.com/golang/snappy"

	format "github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/wait"
)

// maxRestores bounds the restores that restoreSpace knows. One runs at a time; the others have ended, or wait for it.
const maxRestores = 64

// logWait is how long a restore waits at a nearly full disk. Its own entries in the Raft log are not compressed, and
// the next snapshot frees them.
const logWait = 10 * time.Second

// restoreSpace decides whether a restore fits the voters' disks.
//
// A backup tells only its uncompressed size, and tables are compressed. If that size does not fit, the restore may
// still begin, and its commands serve as a sample. If the first 1 MiB of 300 compresses to a seventh, the rest needs
// 43 MiB. If it does not compress, the restore ends there. The sample may mislead, so such a restore also ends if any
// voter's disk stays nearly full.
type restoreSpace struct {
	mu       sync.Mutex
	restores map[uint64]*restoreSample // by id
}

type restoreSample struct {
	roomy              bool    // the restore fits without compression
	total, raw, packed float64 // bytes of the backup, and of its commands so far
}

// fitsRestore reports whether a restore may go on with the command c, whose entries are data.
func (r *Replica) fitsRestore(ctx context.Context, c format.Restore, data []byte) bool {
	need, roomy := r.disks.restores.need(c, data, r.disks.left())
	for waited := time.Duration(0); ; waited += spacePoll {
		if !r.cfg.Disk.Full() && !r.disks.quorumFull.Load() && (roomy || !r.disks.voterFull.Load()) {
			return need <= float64(r.disks.left())*restoreShare
		}
		if c.Step == format.RestoreBegin || waited >= logWait || !wait.For(ctx, spacePoll) {
			return false
		}
	}
}

// need returns the bytes that must fit for the restore to go on. left is diskBudget.left.
func (s *restoreSpace) need(c format.Restore, data []byte, left int64) (need float64, roomy bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	room := float64(left) * restoreShare
	r := s.restores[c.ID]
	if r == nil || c.Step == format.RestoreBegin { // an earlier leader may have admitted the first command
		if s.restores == nil || len(s.restores) >= maxRestores {
			s.restores = map[uint64]*restoreSample{}
		}
		r = &restoreSample{total: float64(c.Bytes), roomy: c.Step == format.RestoreBegin && float64(c.Bytes) <= room}
		s.restores[c.ID] = r
	}
	need = float64(len(data))
	if !r.roomy && len(data) > 0 {
		r.raw += float64(len(data))
		r.packed += float64(len(snappy.Encode(nil, data)))
		need += max(r.total-r.raw, 0) * r.packed / r.raw
	}
	return need, r.roomy
}
