package fsm

import (
	"maps"
	"time"

	"github.com/settkv/sett/kv"
)

// initCommand is the body of cmdInit.
type initCommand struct {
	ClusterID   string             `json:"cluster_id"`
	ClusterName string             `json:"cluster_name"`
	Settings    kv.ClusterSettings `json:"settings"`
}

// EncodeInit encodes the command that gives a new cluster its identity and settings. If the cluster has them already,
// the command only sets MaxRevisionKeys, and only if that is unset. A cluster forms at the first feature level, which
// lacks this setting.
func EncodeInit(clusterID, clusterName string, s kv.ClusterSettings) []byte {
	return encodeJSONCommand(cmdInit, initCommand{clusterID, clusterName, s})
}

func (b *batch) initCluster(c initCommand) Result {
	switch m := b.f.metadata; {
	case m.clusterID == "":
		m.clusterID, m.clusterName, m.settings = c.ClusterID, c.ClusterName, c.Settings
		b.set(metaCluster, encodeJSON(clusterJSON{c.ClusterID, c.ClusterName}))
		b.set(metaSettings, encodeJSON(c.Settings))
	case m.settings.MaxRevisionKeys == 0 && c.Settings.MaxRevisionKeys != 0:
		b.changeSettings(kv.SettingsChange{MaxRevisionKeys: &c.Settings.MaxRevisionKeys})
	}
	return Result{}
}

// lostRevisions is the number of revisions that a cluster skips after it may have lost changes. It exceeds the number
// by which the survivor of a lost quorum, or the last backup of a lost cluster, can be behind.
const lostRevisions = 1_000_000_000

// EncodeRecover encodes the command that gives a cluster recovered from a lost quorum its new id. The records of all
// members are deleted, because the lost members stay in the old cluster.
func EncodeRecover(clusterID string) []byte { return append([]byte{cmdRecover}, clusterID...) }

// recoverCluster applies cmdRecover. Clients may have seen changes that only the lost nodes had, so it also skips
// lostRevisions and compacts all history. Such a client must then read everything again, and no key can get a revision
// that the client knows from a lost change.
func (b *batch) recoverCluster(id string) Result {
	m, s := b.f.metadata, &b.f.state
	if m.clusterID != "" { // otherwise cmdInit comes later and brings the new id
		m.clusterID = id
		b.set(metaCluster, encodeJSON(clusterJSON{id, m.clusterName}))
	}
	for id := range m.records {
		b.set(metaMembers+id, nil)
	}
	m.records = map[string]kv.MemberRecord{} // readers hold the old map
	b.dropPins(never)
	from := s.rev + 1
	s.rev += lostRevisions
	s.compact, b.changed = s.rev, true
	b.blocks.skip(b.w, from, s)
	return Result{}
}

// EncodeLead encodes a new leader's first command. It moves the cluster clock forwards to clock, never backwards.
func EncodeLead(clock time.Time) []byte { return encodeNumbers(cmdLead, millis(clock)) }

// lead applies cmdLead. It drops the pins that have expired at the new time at once, rather than at the next entry. A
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
	s.clock = max(s.clock, ms)
	b.dropPins(s.clock)
	if r := b.f.metadata.restore; r != nil && r.ends() < s.clock {
		b.endRestore()
	}
}

// EncodeSettings encodes the command that changes cluster settings.
func EncodeSettings(c kv.SettingsChange) []byte { return encodeJSONCommand(cmdSettings, c) }

func (b *batch) changeSettings(c kv.SettingsChange) Result {
	m := b.f.metadata
	m.settings = c.Apply(m.settings)
	b.set(metaSettings, encodeJSON(m.settings))
	return Result{Settings: m.settings}
}

// EncodeMember encodes the command that stores a member record.
func EncodeMember(r kv.MemberRecord) []byte { return encodeJSONCommand(cmdMember, r) }

func (b *batch) setMember(r kv.MemberRecord) Result {
	m := b.f.metadata
	m.records = maps.Clone(m.records) // readers hold the old map
	m.records[r.ServerID] = r
	b.set(metaMembers+r.ServerID, encodeJSON(r))
	return Result{}
}
