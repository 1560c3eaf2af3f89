package takeover

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/settkv/sett/cmd/sett/standin/datadir"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/fsm/backupstream"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/snapshot/etcdfile"
)

const (
	// comparedEntries is how many entries at the end of a log are checked for an effect. Earlier ones count as changes.
	comparedEntries = 64
	// padding is the number of entries that follow Sett's in etcd's log. It exceeds the 5000 entries that etcd keeps
	// for slow followers by far more than a leader of Sett has in flight.
	padding = 5500
	// termsPerTerm is how many terms of etcd stand for one of Sett. It must exceed padding+1.
	termsPerTerm = 10_000
)

// logEnd is the end of a log of Sett.
type logEnd struct {
	// index and term are those of an entry after which no other changes etcd's database.
	index, term uint64
	// idle has the terms of the later entries: elections, the clock, and other background commands.
	idle []uint64
}

// replay applies the rest of the log, and returns its end.
func replay(ctx context.Context, r *node.Replay) (logEnd, error) {
	for r.Index+comparedEntries < r.Last && ctx.Err() == nil {
		if _, err := r.Next(); err != nil {
			return logEnd{}, err
		}
	}
	p := logEnd{index: r.Index, term: r.Term}
	before, err := summarize(r.FSM())
	if err != nil {
		return p, err
	}
	for r.Index < r.Last && ctx.Err() == nil {
		configuration, err := r.Next()
		if err != nil {
			return p, err
		}
		after, err := summarize(r.FSM())
		if err != nil {
			return p, err
		}
		if configuration || after != before {
			p = logEnd{index: r.Index, term: r.Term}
		} else {
			p.idle = append(p.idle, r.Term)
		}
		before = after
	}
	return p, ctx.Err()
}

// summarize returns a hash that changes with each command that changes etcd's database.
func summarize(f *fsm.FSM) (string, error) {
	h, info := sha256.New(), f.Info()
	fmt.Fprintln(h, info.ClusterID, info.Revision, hasLastChanges(info), f.Access().Revision())
	for _, r := range f.Records() {
		fmt.Fprintln(h, r.ServerID, r.Listed())
	}
	if f.AwaitsCopy() { // such a standby has no leases, and rejects reads
		return string(h.Sum(nil)), nil
	}
	data, err := f.Backups().Open(backupstream.Options{Leases: true})
	if err != nil {
		return "", err
	}
	defer data.Close()
	for data.Next() && data.Entry().Item.Key == "" {
		fmt.Fprintln(h, data.Entry().Item.Lease, data.Entry().LeaseTTL)
	}
	return string(h.Sum(nil)), data.Err()
}

// place gives m the log that continues Sett's. An entry keeps its index, and padding follows the last one.
//
// Invariant (log matching): if two members have an entry with the same index and term, their databases are equal.
// Paddings that overlap have different terms, unless they follow the same entry. The last entry's term depends only on
// Sett's last term, so etcd's elections compare the logs as Sett's do.
//
// A member's database may have entries that were never committed, and that etcd's leader lacks. That member
// acknowledges their indexes without a check. The padding keeps clients' writes away from those indexes. The member
// accepts no later entry and serves no client, until the leader has compacted the padding and sends its database.
// A leader that has just sent a snapshot skips a compaction, so the member may have to wait for the next one.
// etcd 3.4 searches the padding entry by entry, so a member whose log differs needs 5 500 round trips to catch up.
func (p logEnd) place(m *etcdfile.Member) error {
	m.Index, m.Term = p.index, p.term*termsPerTerm
	last, term := p.index+uint64(len(p.idle)), m.Term
	for _, t := range p.idle {
		term = t * termsPerTerm
		m.Tail = append(m.Tail, term)
	}
	m.Tail = append(m.Tail, slices.Repeat([]uint64{term + 1 + last%padding}, padding-1)...)
	m.Tail = append(m.Tail, term+termsPerTerm-1)
	m.CurrentTerm = datadir.FirstTerm
	if term+termsPerTerm > m.CurrentTerm {
		return fmt.Errorf("the term %d is too high for etcd's log: go back with a snapshot", term/termsPerTerm)
	}
	return nil
}
