package mvcc

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
)

const (
	// summaryPageChanges is the number of changes, selected or not, after which a page of summaries ends.
	summaryPageChanges = 200_000
	// summaryBytes and changedKeyBytes estimate the memory of a summary and of one of its keys, without their texts.
	summaryBytes    = 256
	changedKeyBytes = 48
)

// Filter selects the changes of the revisions From to To. All of them must be after the oldest revision.
type Filter struct {
	From, To kv.Revision
	Key      func(string) bool
	Author   string // "" selects all
}

// byAuthor reports whether f selects the author of a revision of b.
func (f *Filter) byAuthor(b *Block, rev kv.Revision) bool {
	return f.Author == "" || b.Attribution(rev).Author == f.Author
}

// Summaries returns a page of the revisions that have changes that f and q.Kinds select, the newest first. next is the revision at which
// the next page begins, or 0.
func (im *Image) Summaries(f Filter, q *kv.ChangesQuery, admit request.Admit) (list []kv.RevisionSummary, next kv.Revision, err error) {
	p := summaryPage{keys: q.Keys, admit: admit}
	at, read := f.To, 0
	for b, err := range im.blocksBackward(f.From, f.To) {
		if err != nil {
			return nil, 0, err
		}
		for i := len(b.Changes) - 1; i >= 0 && b.Changes[i].Rev >= f.From; i-- {
			c := &b.Changes[i]
			if c.Rev < at {
				at = c.Rev
				if err := p.end(); err != nil || len(p.list) >= q.Limit || p.bytes >= HistoryPageBytes || read >= summaryPageChanges {
					return p.list, at, err
				}
			}
			read++
			if c.Rev == at && (len(q.Kinds) == 0 || slices.Contains(q.Kinds, c.changeKind())) && f.byAuthor(b, at) && f.Key(c.Key) {
				p.add(b, c)
				if err := p.noteClaim(im, c); err != nil {
					return nil, 0, err
				}
			}
		}
	}
	err = p.end()
	return p.list, 0, err
}

// blocksBackward returns the blocks with the changes of the revisions from from to to, the newest first. An error ends the
// sequence.
func (im *Image) blocksBackward(from, to kv.Revision) iter.Seq2[*Block, error] {
	return func(yield func(*Block, error) bool) {
		if from > to {
			return
		}
		set := im.State.Set
		bounds := engine.ScanOptions{Start: set.BlockKey(from, 0), End: set.end(SpaceChanges), Reverse: true}
		after, err := im.blockHead(to + 1) // it may begin with changes of to
		if err != nil {
			yield(nil, err)
			return
		}
		if after != nil {
			bounds.End = set.BlockKey(after.Last, after.part+1)
		}
		it := im.Reader.Scan(bounds)
		defer it.Close()
		for to >= from && it.Next() { // to is the newest revision whose first changes are still to come
			b, err := DecodeBlock(it.Key(), it.Value(), true)
			if err == nil && b.Last < to {
				break
			}
			if !yield(b, codec.Corrupt(err, "a change block cannot be read")) || err != nil {
				return
			}
			if to = b.From; !b.continued {
				to--
			}
		}
		if to >= from {
			yield(nil, cmp.Or(it.Err(), ErrMissing(to)))
		}
	}
}

func (c *KeyChange) changeKind() kv.ChangeKind {
	switch {
	case c.Kind == kv.EventDelete:
		return kv.ChangeDelete
	case c.Kind == kv.EventExpire:
		return kv.ChangeExpire
	case c.Replaced == 0:
		return kv.ChangeCreate
	}
	return kv.ChangeUpdate
}

// summaryPage collects changes, from the last one to the first.
type summaryPage struct {
	keys  int // the most that a summary names
	admit request.Admit
	list  []kv.RevisionSummary
	bytes int

	open      kv.RevisionSummary // zero until the current revision has a selected change
	openBytes int                // of its keys
}

func (p *summaryPage) add(b *Block, c *Change) {
	s, kind := &p.open, c.changeKind()
	if s.Revision == 0 {
		*s = kv.RevisionSummary{Revision: c.Rev, Attribution: b.Attribution(c.Rev), OnlyClaims: true}
	}
	s.Add(kv.ChangedKey{Key: c.Key, Kind: kind})
	s.Keys, p.openBytes = append(s.Keys, kv.ChangedKey{Key: c.Key, Kind: kind}), p.openBytes+len(c.Key)
	for len(s.Keys) > p.keys || p.openBytes > HistoryPageBytes {
		p.openBytes -= len(s.Keys[0].Key)
		s.Keys[0], s.Keys = kv.ChangedKey{}, s.Keys[1:]
	}
}

// noteClaim clears OnlyClaims of the current revision unless c has written or deleted the claim of a lock.
func (p *summaryPage) noteClaim(im *Image, c *Change) error {
	if !p.open.OnlyClaims {
		return nil
	}
	_, lease := kv.ParseClaimKey(c.Key)
	if lease == 0 {
		p.open.OnlyClaims = false
		return nil
	}
	rec, err := im.Changed(&c.KeyChange, cmp.Or(c.Replaced, c.Rev))
	p.open.OnlyClaims = LeaseOf(rec) == lease
	return err
}

// end adds the summary of the current revision to the list, if it has one.
func (p *summaryPage) end() error {
	s := p.open
	if s.Revision == 0 {
		return nil
	}
	slices.Reverse(s.Keys)
	s.Prefix = strings.Clone(s.Prefix) // it may be a small part of a long key
	size := summaryBytes + len(s.Prefix) + len(s.Author) + p.openBytes + changedKeyBytes*len(s.Keys)
	p.list, p.bytes = append(p.list, s), p.bytes+size
	p.open, p.openBytes = kv.RevisionSummary{}, 0
	return p.admit.Ask(size)
}
