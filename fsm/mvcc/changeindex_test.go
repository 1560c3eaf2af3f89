package mvcc_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/testfsm"
)

var put, del = testfsm.Put, testfsm.Delete

// changesInBlocks returns the changes of a range from a revision on, without the index.
func changesInBlocks(t *testing.T, im *mvcc.Image, from kv.Revision, r kv.Range) (all []mvcc.KeyChange) {
	bs := im.ReadBlocks(from)
	defer bs.Close()
	for {
		b, err := bs.Next()
		check.Must(t, err)
		if b == nil {
			return all
		}
		for _, c := range b.Changes {
			if c.Rev >= from && r.Contains(c.Key) {
				all = append(all, c.KeyChange)
			}
		}
	}
}

// scanned returns the keys and revisions of a scan that seeks to a key after its first one.
func scanned(t *testing.T, im *mvcc.Image, r kv.Range, reverse bool, seek string) (all []string) {
	s := im.Scan(r, reverse)
	defer s.Close()
	for {
		key, rec, err := s.Next()
		check.Must(t, err)
		if rec == nil {
			return all
		}
		if all = append(all, fmt.Sprintf("%.8s@%d=%s", key, rec.Mod, rec.Value)); len(all) == 1 {
			s.Seek(seek)
		}
	}
}

// Long keys fill the index's segments soon, and some revisions are too big for one. Images stay open while the index moves on.
func TestIndexOfChangesAgreesWithTheDisk(t *testing.T) {
	t.Parallel()
	seed := long.Seed(t)
	t.Logf("seed %d", seed)
	rng, m := rand.New(rand.NewPCG(seed, 0)), testfsm.New(t)
	name := func() string { return fmt.Sprintf("%03d", rng.IntN(700)) }
	padding := strings.Repeat("k", 4000)
	var index mvcc.ChangeIndex
	var images []*mvcc.Image
	for round := range long.Size(40, 200) {
		if round == 30 {
			load := fsm.NewRestoreLoad(1, 0, 0)
			check.Must(t, load.Add(&kv.BackupEntry{Item: kv.Item{Key: name(), Value: []byte("v"), Version: 1}}))
			last := command.Restore{Step: command.RestoreSwitch, ID: 1, Seq: 1, SHA256: [32]byte{1}}
			m.MustApply(0, fsm.EncodeRestoreBegin(1, 0), load.Command(), last.Encode())
		}
		ops := make([]kv.Op, []int{1, 1, 1, 5, 5, 30, 30, 400}[rng.IntN(8)])
		for i := range ops {
			if ops[i] = put(name()+padding, fmt.Sprint(round)); rng.IntN(4) == 0 {
				ops[i] = del(name() + padding)
			}
		}
		m.Write(ops...)
		newest := m.Image()
		newest.Index = &index
		defer newest.Close()
		images = append(images, newest)
		for range 4 {
			im := *images[max(0, len(images)-1-rng.IntN(3))]
			im.Rev -= kv.Revision(rng.IntN(min(12, int(im.Rev-im.State.Base)) + 1))
			r := []kv.Range{{}, kv.PrefixRange(name()), kv.PrefixRange(name()[:2]), {Start: name()}}[rng.IntN(4)]
			halves := []kv.Range{{Start: r.Start, End: r.Start + "5"}, {Start: r.Start + "5", End: r.End}}
			var got []mvcc.KeyChange
			reached := im.Rev
			for part, err := range im.Changes(im.Rev + 1) {
				check.Must(t, err)
				for c := range part.In(halves...) {
					got = append(got, *c)
				}
				reached = part.Last
			}
			if want := changesInBlocks(t, &im, im.Rev+1, r); !slices.Equal(got, want) || reached != im.State.Rev {
				t.Fatalf("%q after revision %d: %d changes up to %d, want %d up to %d", r, im.Rev, len(got), reached, len(want), im.State.Rev)
			}
			reverse, seek, plain := rng.IntN(2) == 0, name(), im
			plain.Index = nil
			if got, want := scanned(t, &im, r, reverse, seek), scanned(t, &plain, r, reverse, seek); !slices.Equal(got, want) {
				t.Fatalf("%q at revision %d, reverse %t, with a seek to %s:\n%v\nwant\n%v", r, im.Rev, reverse, seek, got, want)
			}
		}
	}
}
