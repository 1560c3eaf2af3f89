package mvcc

import (
	"context"

	"github.com/settkv/sett/kv"
)

// revisionSet is a set of the revisions between two inclusive bounds. It needs a bit for each.
type revisionSet struct {
	from, to kv.Revision
	bits     []byte
}

func newRevisionSet(from, to kv.Revision) *revisionSet {
	return &revisionSet{from, to, make([]byte, (to-from)/8+1)}
}

func (s *revisionSet) add(rev kv.Revision) { s.bits[(rev-s.from)/8] |= 1 << ((rev - s.from) % 8) }

func (s *revisionSet) has(rev kv.Revision) bool {
	return rev >= s.from && rev <= s.to && s.bits[(rev-s.from)/8]&(1<<((rev-s.from)%8)) != 0
}

// Survey implements UndoPlan.Survey. From must not be above To. The first walk finds the revisions that have a
// selected change, and the second one looks for a change of those that would stay.
func (p *UndoPlanner) Survey(ctx context.Context) (s UndoSurvey, err error) {
	if err := p.findAuthored(ctx); err != nil {
		return s, err
	}
	selected, buried := newRevisionSet(p.From, p.To), newRevisionSet(p.From, p.To)
	err = p.walk(ctx, func(w *Walk, c *Change) error {
		if !p.Key(c.Key) {
			return nil
		}
		if p.authored == nil || p.authored.has(c.Rev) {
			s.Found = true
			selected.add(c.Rev)
		}
		return p.findBuried(w, c, buried)
	})
	if err != nil || !s.Found {
		return s, err
	}
	var previous kv.Revision
	err = p.walk(ctx, func(w *Walk, c *Change) (err error) {
		if s.Torn != 0 || !selected.has(c.Rev) {
			return nil
		}
		tears := c.Rev == previous && buried.has(c.Rev) // a revision with a single change can't be torn
		previous = c.Rev
		if !tears && !p.Key(c.Key) {
			tears, err = p.inEffect(*w.Image, c)
		}
		if tears {
			s.Torn = c.Rev
		}
		return err
	})
	return s, err
}

// findBuried adds the Author's revisions whose change of the key of c stays, because somebody else has written the key
// later. It does that at the key's first change.
func (p *UndoPlanner) findBuried(w *Walk, c *Change, buried *revisionSet) error {
	if p.authored == nil {
		return nil
	}
	if _, first, err := w.begins(c); err != nil || !first {
		return err
	}
	im := *w.Image
	cur, err := im.Get(im.State.Set.CurrentKey(c.Key))
	if err != nil {
		return err
	}
	_, from, _, err := p.selected(&im, c, cur)
	if err != nil || from <= c.Rev {
		return err
	}
	return im.eachChange(c.Key, cur, func(rev kv.Revision) bool {
		if rev < from && p.authored.has(rev) {
			buried.add(rev)
		}
		return rev > c.Rev
	})
}

// inEffect reports whether c is a part of a transaction, and its key differs from its state before c. Keys that have
// expired together are no transaction.
func (p *UndoPlanner) inEffect(im Image, c *Change) (bool, error) {
	p.chosen.Image = &im
	by, err := p.chosen.Of(c.Rev)
	if err != nil || by.Cause == kv.CauseExpiry || by.Cause == kv.CauseLeaseEnd {
		return false, err
	}
	cur, err := im.Get(im.State.Set.CurrentKey(c.Key))
	if err != nil {
		return false, err
	}
	im.Rev = c.Rev - 1
	before, err := im.Record(c.Key)
	return !sameContent(before, cur), err
}
