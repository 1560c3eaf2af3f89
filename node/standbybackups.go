package node

import (
	"cmp"
	"sync"
	"time"

	"github.com/settkv/sett/internal/manifest"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/schedule"
)

// saveSlack is the time that a standby may need for a file of changes, with a change of its leader.
const saveSlack = 15 * time.Second

// noteLag adds to the manifest of a standby's backup when the standby was last far behind, and when it saves again.
func (s backupStore) noteLag(m *manifest.Manifest) {
	record, _, _ := s.n.fsm.Standby()
	if !record.IsStandby() || s.n.replica.Load() == nil { // the follower comes with the replica
		return
	}
	offset := time.Until(s.Now())
	behind := s.n.follower.LastBehind()
	for _, t := range []*time.Time{&behind.First, &behind.Last} {
		if !t.IsZero() {
			*t = t.Add(offset)
		}
	}
	m.Source = cmp.Or(m.Source, new(manifest.Source))
	m.Source.Behind = behind
	if interval := s.n.cfg.BackupChangesInterval; interval > 0 { // one step advances the clock, and the next one saves
		m.Source.Due = s.Now().Add(manifest.Heartbeat + 2*interval + saveSlack)
	}
}

// sourceTime bounds the time up to which a standby's backups restore the cluster that takes writes. A backup of 12:00
// by a standby that was cut off at 09:00 restores 09:00, also after the standby has caught up.
type sourceTime struct {
	mu sync.Mutex
	// The revision rev has the source's changes up to the cluster time until.
	rev   kv.Revision
	until time.Time
}

// lessLag returns s with the time at which its revision was the source's newest one.
func (m *backupMonitor) lessLag(s schedule.State) schedule.State {
	if s.Revision == 0 || m.n.replica.Load() == nil { // the follower comes with the replica
		return s
	}
	st := m.n.follower.Status()
	record, _ := m.n.fsm.BackupRecord()
	t := &m.source
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case s.Revision == t.rev && s.Revision < st.Revision: // the present lag is that of newer data
	case st.Phase == kv.StandbyNone:
		t.rev = 0
		return s
	case s.Revision == record.Checked.Revision && s.Revision < st.Revision:
		t.rev, t.until = s.Revision, record.Checked.Time
	default:
		t.rev, t.until = s.Revision, m.store.Now().Add(-st.Lag)
	}
	if t.until.Before(s.Time) {
		s.Time = t.until
	}
	return s
}
