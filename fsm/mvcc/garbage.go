package mvcc

import (
	"bytes"
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
)

const (
	// trimChanges is the approximate number of changes that one step removes.
	trimChanges = 500
	// OldestBytes bounds the size of the records that the oldest revision replaced. Only a watch that starts at that
	// revision and asks for previous values needs them. Bigger ones are trimmed, because a revision that deleted
	// everything would otherwise keep all the space.
	OldestBytes = 1 << 20
)

// Garbage is a part of the compacted history.
type Garbage struct {
	// Keys are those of ended records and of their pieces. Blocks are the keys of the change blocks that name them, and must
	// be removed last.
	Keys, Blocks [][]byte
	// Changes and Bytes tell how much history that is.
	Changes int
	Bytes   uint64
	// Trimmed is the value of that field of the state once all of it is removed.
	Trimmed kv.Revision
}

// GarbageFinder finds the compacted history of one database, step by step. The zero value begins with the oldest.
type GarbageFinder struct {
	// The trim continues with the block that has this key: part number part of the blocks that end with revision last.
	last kv.Revision
	part uint32
	// unfinished counts the bytes freed so far from the history of the oldest revision. They are subtracted from the
	// state only after the revision's last block: its blocks are kept, so an interrupted trim reads them again and
	// would subtract them twice.
	unfinished uint64

	// oldest is the compaction revision for which big was computed. big is set if that revision replaced more than
	// OldestBytes of records.
	oldest kv.Revision
	big    bool
}

// Limit returns the last revision whose replaced records may be removed.
func (t *GarbageFinder) Limit(im *Image) (kv.Revision, error) {
	oldest := im.State.Compact
	if t.oldest != oldest {
		// The blocks of the former oldest revision still exist. They are removed next.
		t.last, t.part, t.unfinished = 0, 0, 0
		t.oldest, t.big = oldest, false
		bs := im.ReadBlocks(oldest)
		defer bs.Close()
		var replaced uint64
		for past := false; !past && replaced <= OldestBytes; {
			b, err := bs.Next()
			if err != nil {
				return 0, err
			}
			if b == nil {
				break
			}
			for i := range b.Changes {
				if b.Changes[i].Rev == oldest {
					replaced += b.Changes[i].ReplacedBytes
				}
			}
			past = b.Last > oldest
		}
		t.big = replaced > OldestBytes
	}
	if !t.big {
		oldest--
	}
	return oldest, nil
}

// Next returns the next part of the history up to revision limit. The caller must remove it before the next call.
func (t *GarbageFinder) Next(im *Image, limit kv.Revision) (g Garbage, err error) {
	set := im.State.Set
	g.Trimmed = im.State.Trimmed
	bs := im.ReadBlocks(0)
	bs.start = math.MaxUint64 // earlier blocks were removed, so the first one may be a continued block
	defer bs.Close()
	if t.last > 0 {
		bs.it.Seek(set.BlockKey(t.last, t.part))
	}
	for g.Changes < trimChanges && g.Trimmed < limit {
		b, err := bs.Next()
		if err != nil {
			return g, err
		}
		if b == nil {
			g.Trimmed = limit
			break
		}
		for i := range b.Changes {
			c := &b.Changes[i]
			if c.Rev <= im.State.Trimmed || c.Rev > limit {
				continue
			}
			g.Changes++
			if c.Replaced != 0 {
				g.Keys = append(g.Keys, set.HistoryKey(c.Key, c.Replaced))
			}
			if b.continues && c.Rev == im.State.Compact {
				t.unfinished += c.Cost()
			} else {
				g.Bytes += c.Cost()
			}
			for p := range PiecesIn(c.Ended) {
				g.Keys = append(g.Keys, set.PieceKey(p))
			}
		}
		if b.Last <= limit && b.Last < im.State.Compact {
			g.Blocks = append(g.Blocks, set.BlockKey(b.Last, b.part))
		}
		if !b.continues || b.Last > im.State.Compact {
			g.Bytes += t.unfinished
			t.unfinished = 0
		}
		t.last, t.part = b.Last, b.part+1
		switch {
		case b.Last > limit:
			g.Trimmed = limit
		case !b.continues:
			g.Trimmed = b.Last
		default:
			g.Trimmed = max(g.Trimmed, b.Last-1)
		}
	}
	if g.Trimmed >= limit {
		t.last, t.part = 0, 0 // start again at the first block when the limit has moved
	}
	return g, nil
}

// HistoryBytes returns the part of State.History that belongs to the changes after revision from, up to revision to.
func (im *Image) HistoryBytes(ctx context.Context, from, to kv.Revision) (size uint64, err error) {
	bs := im.ReadBlocks(from + 1)
	bs.start = math.MaxUint64 // as in Next
	defer bs.Close()
	for ctx.Err() == nil {
		b, err := bs.Next()
		if b == nil || b.From > to {
			return size, err
		}
		for i := range b.Changes {
			if c := &b.Changes[i]; c.Rev > from && c.Rev <= to {
				size += c.Cost()
			}
		}
	}
	return 0, ctx.Err()
}

// UnusedKeys returns up to limit keys of other data sets than the used ones, which it sorts.
func (im *Image) UnusedKeys(used []DataSet, limit int) (keys [][]byte, err error) {
	// The order of the keys is not that of the numbers, because a varint begins with its lowest bits.
	slices.SortFunc(used, func(a, b DataSet) int { return bytes.Compare(a.key(0, 0), b.key(0, 0)) })
	collect := func(start, end []byte) {
		it := im.Reader.Scan(engine.ScanOptions{Start: start, End: end, KeysOnly: true})
		defer it.Close()
		for err == nil && len(keys) < limit && it.Next() {
			keys = append(keys, bytes.Clone(it.Key()))
		}
		err = cmp.Or(err, it.Err())
	}
	for _, space := range []byte{SpaceCurrent, SpaceCounters, SpaceChanges, SpaceHistory, SpaceLeases, spaceAttached, SpacePieces, spaceExpiry} {
		start := []byte{space}
		for _, set := range used {
			collect(start, set.key(space, 0))
			start = set.end(space)
		}
		collect(start, []byte{space + 1})
	}
	return keys, err
}
