package fsm

import (
	"cmp"
	"slices"
	"strings"

	"github.com/settkv/sett/internal/base/jobkey"
	"github.com/settkv/sett/internal/state/codec"
	"github.com/settkv/sett/internal/state/mvcc"
	"github.com/settkv/sett/kv"
)

const (
	// metaCrowded lists the last queues that were found with crowdedClaims claims. It needs the fourth feature level.
	// A node fills takenRanges for them when it opens its data, so that Apply need not pass their taken jobs.
	metaCrowded   = "crowded"
	crowdedClaims = 256
)

// noteCrowded is called after a take. One take in 256 counts the claims of its queue. A hash of the revision chooses
// that take, so that all nodes agree, and so that no regular load avoids it.
func (b *batch) noteCrowded(queue string) error {
	const goldenRatio = 0x9e3779b97f4a7c15
	m := b.f.metadata
	if uint64(b.f.state.Rev)*goldenRatio>>56 != 0 || slices.Contains(m.crowded, queue) {
		return nil
	}
	claims, err := b.view.scan(kv.PrefixRange(queue+jobkey.Held), false)
	if err != nil {
		return err
	}
	defer claims.close()
	for range crowdedClaims {
		if key, _, _, err := claims.next(); key == "" || err != nil {
			return err
		}
	}
	m.crowded = appendLast(m.crowded, strings.Clone(queue), jobkey.MaxCrowded)
	var e codec.Encoder
	for _, name := range m.crowded {
		e.Text(name)
	}
	b.set(metaCrowded, e.Buf)
	return nil
}

func decodeCrowded(d *codec.Decoder) (queues []string) {
	for len(d.Buf) > 0 && d.Err == nil {
		queues = append(queues, d.Text())
	}
	return queues
}

// learnTaken replaces f.taken by the taken jobs that the crowded queues have in im.
func (f *FSM) learnTaken(im *mvcc.Image) {
	f.taken = takenRanges{}
	for _, queue := range f.metadata.crowded {
		f.taken.learn(im, queue)
	}
}

// learn adds the taken jobs of a queue of which c knows nothing. It reads each claim once, and seeks past free jobs.
// It stops at a read that fails, and leaves that error to the take that needs the key.
func (c *takenRanges) learn(im *mvcc.Image, queue string) {
	jobs := im.Scan(kv.PrefixRange(queue+jobkey.Jobs), false)
	defer jobs.Close()
	claims := im.Scan(kv.PrefixRange(queue+jobkey.Held), false)
	defer claims.Close()
	var run kv.Range
	defer func() { c.add(run) }()
	job, rec, err := jobs.Next()
	for rec != nil && err == nil {
		key, claim, failed := claims.Next()
		if claim == nil || failed != nil {
			return
		}
		claimed := queue + jobkey.Jobs + key[len(queue+jobkey.Held):]
		if job < claimed { // it is free
			c.add(run)
			run = kv.Range{}
			jobs.Seek(claimed)
			job, rec, err = jobs.Next()
		}
		if job == claimed && err == nil {
			run = kv.Range{Start: cmp.Or(run.Start, claimed), End: claimed + "\x00"}
			job, rec, err = jobs.Next()
		}
	}
}
