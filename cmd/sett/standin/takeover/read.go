package takeover

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/cmd/sett/standin/datadir"
	"github.com/settkv/sett/cmd/sett/standin/etcdreplay"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/snapshot/restore/etcd"
)

// defaultPeerURL is the URL of a member that etcd or etcdutl has created without --initial-advertise-peer-urls.
const defaultPeerURL = "http://localhost:2380"

// read finds the members and the data that etcd would have after a start on its files.
func (t *Takeover) read(ctx context.Context, logs []string) error {
	path := databaseIn(t.cfg.Dir)
	db, err := etcd.Describe(ctx, path)
	if err != nil {
		return err
	}
	snapshot, w, err := readRaft(t.cfg.Dir, logs, db.ConsistentIndex)
	if err != nil {
		return err
	}
	if w.last < db.ConsistentIndex {
		return fmt.Errorf("its log ends at index %d, before its database, which ends at %d", w.last, db.ConsistentIndex)
	}
	t.data = cluster.EtcdData{Cluster: w.cluster, Member: w.member, Last: w.last, LastTerm: w.lastTerm, LastWrite: w.last}
	t.files = datadir.Fingerprint{
		Cluster: w.cluster, Member: w.member, Applied: db.ConsistentIndex, Revision: uint64(db.Revision),
		Checksum: w.checksum,
	}
	t.stored, t.voted = w.stored, w.voted
	t.restored = w.restored()
	if err := t.findMembers(snapshot, w, db); err != nil {
		return err
	}
	return t.replay(ctx, path, db, w)
}

// readRaft reads the newest snapshot of Raft in a data directory, and the log from there or from the index stored on.
func readRaft(dir string, logs []string, stored uint64) (snapshot etcdRoster, w wal, err error) {
	snapshot, err = readRoster(filepath.Dir(databaseIn(dir)))
	if err == nil {
		w, err = readWAL(filesFrom(logs, min(snapshot.index, stored)), stored)
	}
	return snapshot, w, err
}

// restored reports whether etcdutl wrote the log, and etcd has not run on it. etcd's first leader has term 2.
func (w *wal) restored() bool { return w.lastTerm == 1 && w.hasSnapshot }

func (t *Takeover) findMembers(snapshot etcdRoster, w wal, db etcd.Description) error {
	members, err := membersOf(snapshot, w, db)
	if err != nil {
		return err
	}
	for _, m := range members {
		member := roster.ListedMember{Number: m.ID, Name: m.Name, PeerURLs: m.PeerURLs, Learner: m.Learner}
		switch {
		case m.ID == t.data.Member:
			member.Name, member.Learner = t.cfg.Name, m.Learner && !t.cfg.Alone
			t.Self = member
		case t.cfg.Alone:
			continue
		}
		t.Members = append(t.Members, member)
		if !member.Learner {
			t.data.Voters = append(t.data.Voters, m.ID)
		}
	}
	if t.Self.Number == 0 || len(t.data.Voters) == 0 {
		return fmt.Errorf("its files do not list the member %x, which was removed or has never run", t.data.Member)
	}
	return nil
}

// Advertise gives the only member of a cluster the peer URL of its flags, if its files have the default. New members
// are configured from that URL. Any other difference is logged. url is "" if the flags give none.
func (t *Takeover) Advertise(url string) {
	switch stored := t.Self.PeerURLs; {
	case url == "" || len(t.Members) > 1 || slices.Contains(stored, url):
	case slices.Equal(stored, []string{defaultPeerURL}):
		t.cfg.Logger.Info("the advertised peer URL replaces that in etcd's files", "stored", stored, "advertised", url)
		t.Self.PeerURLs = []string{url}
		t.Members[0] = t.Self
	default:
		t.cfg.Logger.Warn("the list of members lacks the advertised peer URL; etcdctl member update corrects the list",
			"stored", stored, "advertised", url)
	}
}

// replay applies the entries after the database at path, as far as their effect is certain.
func (t *Takeover) replay(ctx context.Context, path string, db etcd.Description, w wal) error {
	requests, stop := w.requests()
	store, err := etcdreplay.Load(db.State, requests, func(do func(etcd.Change)) error {
		return etcd.History(ctx, path, do)
	})
	if err != nil {
		return err
	}
	reached := w.stored
	for i, r := range requests {
		if err := store.Apply(ctx, r); err != nil {
			stop = err
			break
		}
		reached = w.tail[i].position
	}
	if stop != nil {
		t.cfg.Logger.Warn("can't apply etcd's log to its end; another member may have done so",
			"index", reached.index+1, "error", stop)
	}
	t.state = store.State
	t.data.Applied, t.data.AppliedTerm = reached.index, reached.term
	t.data.Revision, t.data.StoredRevision = store.Revision, db.Revision
	t.data.Checksum, t.data.Checksums = store.Checksum(), store.Checksums()
	t.data.Corrupt = t.corrupt()
	return ctx.Err()
}

// corrupt returns the members whose alarm CORRUPT stops the takeover. With Alone the operator has chosen this member.
func (t *Takeover) corrupt() []uint64 {
	dropped := func(member uint64) bool { return t.cfg.Alone && member != t.data.Member }
	return slices.DeleteFunc(t.state.Alarmed(pb.AlarmType_CORRUPT), dropped)
}

// peers returns the reports of those members that belong to the same cluster of etcd, this one included.
func (t *Takeover) peers(ctx context.Context, n *node.Node) []cluster.EtcdData {
	others := slices.DeleteFunc(n.EtcdData(ctx), func(d cluster.EtcdData) bool { return d.Cluster != t.data.Cluster || d.Member == t.data.Member })
	return append(others, t.data)
}
