package fsm

import (
	"cmp"
	"fmt"
	"maps"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/integrity"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

func (b *batch) initCluster(c command.Init) Result {
	switch m := b.f.metadata; {
	case c.EtcdID != 0:
		if m.etcdID == 0 {
			m.etcdID, m.etcdEnd = c.EtcdID, c.EtcdEnd
		}
		b.storeCluster()
	case m.clusterID == "":
		m.clusterID, m.clusterName, m.settings = c.ClusterID, c.ClusterName, c.Settings
		b.storeCluster()
		b.set(metaSettings, codec.EncodeJSON(c.Settings))
	case m.settings.MaxRevisionKeys == 0 && c.Settings.MaxRevisionKeys != 0:
		b.changeSettings(kv.SettingsChange{
			MaxRevisionKeys: &c.Settings.MaxRevisionKeys,
			UndoWindow:      new(cmp.Or(m.settings.UndoWindow, c.Settings.UndoWindow)),
			UndoWindowBytes: new(cmp.Or(m.settings.UndoWindowBytes, c.Settings.UndoWindowBytes)),
		})
	}
	return Result{}
}

func (b *batch) storeCluster() {
	m := b.f.metadata
	b.set(metaCluster, codec.EncodeJSON(clusterJSON{m.clusterID, m.clusterName, m.etcdID, m.etcdEnd}))
}

const lostRevisions = kv.LostRevisions

// recoverCluster applies command.KindRecover. Clients may have seen changes that only the lost nodes had, so it also skips
// lostRevisions and compacts all history. Such a client must then read everything again, and no key can get a revision
// that the client knows from a lost change.
func (b *batch) recoverCluster(id string) Result {
	m := b.f.metadata
	if m.clusterID != "" { // otherwise command.KindInit comes later and brings the new id
		m.clusterID = id
		b.storeCluster()
	}
	for id := range m.records {
		b.set(metaMembers+id, nil)
	}
	m.records = map[string]roster.MemberRecord{} // readers hold the old map
	if next := *m.role; next.IsStandby() {       // its revisions are the source's, which supplies the lost ones again
		next.Recovered = true
		b.enterRole(next)
		b.skipAccessRevisions(lostAccessChanges)
	} else {
		b.skipRevisions(b.f.state.Rev + lostRevisions)
	}
	return Result{}
}

// skipRevisions continues at the revision to, without history, after changes may have been lost.
func (b *batch) skipRevisions(to kv.Revision) {
	s := &b.f.state
	b.dropPins(codec.Never)
	b.skipAccessRevisions(lostAccessChanges)
	from := s.Rev + 1
	s.Rev = to
	s.Compact, b.changed = s.Rev, true
	b.blocks.Skip(b.w, from, s)
}

// lead applies command.KindLead. It drops the pins that have expired at the new time at once, rather than at the next entry. A
// node that crashes within this entry drops them in applyEntry, before it resumes with the next command, and that
// command must see the same pins on all nodes.
func (b *batch) lead(ms uint64) Result {
	b.advance(ms)
	b.noteTerm(ms)
	return Result{}
}

// advance moves the cluster clock forwards to ms. It ends expired pins, and a restore that has been idle for too long.
func (b *batch) advance(ms uint64) {
	s := &b.f.state
	s.Clock = max(s.Clock, ms)
	b.dropPins(s.Clock)
	if r := b.f.metadata.restore; r != nil && r.ends() < s.Clock {
		b.endRestore()
	}
}

func (b *batch) changeSettings(c kv.SettingsChange) Result {
	return b.setSettings(c.Apply(b.f.metadata.settings))
}

// copySettings gives a standby the settings of its source. The standby keeps its own preferred leaders.
func (b *batch) copySettings(s kv.ClusterSettings) Result {
	s.PreferredLeaders = b.f.metadata.settings.PreferredLeaders
	return b.setSettings(s)
}

// setsOnlyLeaders reports whether c changes the preferred leaders, and no other setting.
func setsOnlyLeaders(c *command.Parsed) bool {
	if c.Kind != command.KindSettings {
		return false
	}
	change := codec.FromJSON[kv.SettingsChange](&codec.Decoder{Buf: c.Body})
	return change.PreferredLeaders != nil && change == kv.SettingsChange{PreferredLeaders: change.PreferredLeaders}
}

func (b *batch) setSettings(s kv.ClusterSettings) Result {
	m := b.f.metadata
	m.settings = s
	b.set(metaSettings, codec.EncodeJSON(m.settings))
	return Result{Settings: m.settings}
}

func (b *batch) setMember(r roster.MemberRecord) Result {
	m := b.f.metadata
	m.records = maps.Clone(m.records) // readers hold the old map
	for _, old := range sorted(m.records) {
		// A node takes over an unstarted member in one step, so that two members never have the same number.
		if r.Number != 0 && !r.Removed && old.Number == r.Number && !old.Removed && old.ServerID != r.ServerID {
			delete(m.records, old.ServerID)
			b.set(metaMembers+old.ServerID, nil)
		}
	}
	m.records[r.ServerID] = r
	b.set(metaMembers+r.ServerID, codec.EncodeJSON(r))
	return Result{}
}

// noteTerm adds the current command to the list of terms, if it is the first one of its term there.
func (b *batch) noteTerm(clock uint64) {
	m := b.f.metadata
	if b.f.state.Level < feature.Terms || len(m.terms) > 0 && m.terms[len(m.terms)-1].Term == b.at.Term {
		return
	}
	start := integrity.TermStart{Term: b.at.Term, Index: b.at.Index, Clock: clock}
	m.terms = appendLast(m.terms, start, integrity.MaxTerms)
	b.set(metaTerms, codec.EncodeJSON(m.terms))
}

// Level is the highest feature level that this version knows.
const Level = feature.Highest

func (b *batch) raiseLevel(d *codec.Decoder) (Result, error) {
	level, err := d.Uvarint(), d.End()
	if err == nil && level > b.f.state.Level {
		if err = b.f.enter(level); err == nil {
			b.markUnlisted(level)
			b.keepActive(level)
			b.f.state.Level, b.changed = level, true
		}
	}
	return Result{Txn: kv.TxnResult{Succeeded: true}}, err
}

// CheckLevel returns an error that matches kv.ErrUnknownVersion if this version does not support the feature level of a
// cluster.
func CheckLevel(level uint64) error {
	if level > Level {
		return fmt.Errorf("the cluster is at feature level %d and this version of sett knows levels up to %d; the data was %w", level, Level, kv.ErrUnknownVersion)
	}
	return nil
}

// enter must be called before anything that needs the feature level is written to the data store.
func (f *FSM) enter(level uint64) error {
	if err := f.cfg.OnLevel(level); err != nil {
		return fmt.Errorf("record feature level %d: %w", level, err)
	}
	return CheckLevel(level)
}
