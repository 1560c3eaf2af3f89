package takeover

import (
	"cmp"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/settkv/sett/snapshot/restore/etcd"
)

// The types of a change of members in etcd's log.
const (
	addVoter = iota
	removeMember
	updateMember
	addLearner
)

// etcdRoster has etcd's members as of an index of its log.
type etcdRoster struct {
	index   uint64
	members map[uint64]etcd.Member
	removed map[uint64]bool
}

func newRoster(index uint64, members []etcd.Member) etcdRoster {
	r := etcdRoster{index: index, members: map[uint64]etcd.Member{}, removed: map[uint64]bool{}}
	for _, m := range members {
		r.members[m.ID] = m
	}
	return r
}

// membersOf returns the members of etcd's Raft: those of its snapshot, with the changes in the log after it.
//
// The database counts only where those files don't tell. After a restore or --force-new-cluster it can list former
// members, and even its copy of Raft's configuration can be that of the former cluster.
func membersOf(snapshot etcdRoster, w wal, db etcd.Description) ([]etcd.Member, error) {
	r, stored := snapshot, newRoster(db.ConsistentIndex, db.Members)
	fromStart := len(w.changes) > 0 && w.changes[0].index == 1
	if w.from > r.index || r.index == 0 && !fromStart {
		r = newRoster(db.ConsistentIndex, db.Members)
	}
	for _, e := range w.changes {
		if e.index > r.index && !r.apply(e.data, stored) {
			return nil, fmt.Errorf("the change of members at index %d of its log can't be decoded", e.index)
		}
	}
	var list []etcd.Member
	for _, id := range slices.Sorted(maps.Keys(r.members)) {
		m := r.members[id]
		m.Name = cmp.Or(stored.members[id].Name, m.Name) // a member publishes its name in an ordinary entry
		list = append(list, m)
	}
	return list, nil
}

// apply makes a change unless etcd rejects it, and reports whether the change could be decoded.
func (r etcdRoster) apply(data []byte, stored etcdRoster) bool {
	change, ok := parse(data)
	kind, id := change[2].number, change[3].number
	var m struct {
		etcd.Member
		IsPromote bool
	}
	if !ok || kind > addLearner || kind != removeMember && json.Unmarshal(change[4].bytes, &m) != nil {
		return false
	}
	var urlTaken, hasLearner bool
	for _, other := range r.members {
		hasLearner = hasLearner || other.Learner
		for _, url := range other.PeerURLs {
			urlTaken = urlTaken || other.ID != id && slices.Contains(m.PeerURLs, url)
		}
	}
	old, exists := r.members[id]
	switch adds := (kind == addVoter || kind == addLearner) && !m.IsPromote; {
	case r.removed[id], urlTaken, adds == exists:
	case kind == removeMember:
		delete(r.members, id)
		r.removed[id] = true
	case kind == updateMember:
		old.PeerURLs = m.PeerURLs
		r.members[id] = old
	case m.IsPromote:
		old.Learner = false
		r.members[id] = old
	case m.Learner && hasLearner && stored.members[id].ID == 0: // only the database shows what --max-learners allowed
	default:
		r.members[id] = m.Member
	}
	return true
}

// readRoster returns the members in the newest snapshot of Raft in dir, or none at index 0. As etcd does, it skips
// corrupt snapshots.
func readRoster(dir string) (etcdRoster, error) {
	files, err := os.ReadDir(dir)
	for _, f := range slices.Backward(files) {
		if filepath.Ext(f.Name()) != ".snap" || !f.Type().IsRegular() {
			continue
		}
		b, err := os.ReadFile(filepath.Join(dir, f.Name()))
		if err != nil {
			return etcdRoster{}, err
		}
		if r, ok := decodeRoster(b); ok {
			return r, nil
		}
	}
	return newRoster(0, nil), err
}

// v2Node is a key or a directory of etcd's v2 store.
type v2Node struct {
	Value    string
	Children map[string]v2Node
}

// decodeRoster decodes a file with a checksum and a snapshot. That has the v2 store in JSON, and then its position.
func decodeRoster(b []byte) (r etcdRoster, ok bool) {
	file, _ := parse(b) // a corrupt message has no fields, and so fails below
	snapshot, _ := parse(file[2].bytes)
	metadata, _ := parse(snapshot[2].bytes)
	var store struct{ Root v2Node }
	intact := uint32(file[1].number) == crc32.Checksum(file[2].bytes, castagnoli)
	if !intact || json.Unmarshal(snapshot[1].bytes, &store) != nil {
		return r, false
	}
	r = newRoster(metadata[2].number, nil)
	cluster := store.Root.Children["0"].Children
	for name, n := range cluster["members"].Children {
		id, err := strconv.ParseUint(name, 16, 64)
		m := etcd.Member{ID: id}
		if err != nil || json.Unmarshal([]byte(n.Children["raftAttributes"].Value), &m) != nil {
			return r, false
		}
		r.members[id] = m
	}
	for name := range cluster["removed_members"].Children {
		id, _ := strconv.ParseUint(name, 16, 64) // no member has the id 0
		r.removed[id] = true
	}
	return r, len(r.members) > 0
}
