package takeover

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/cmd/sett/standin/datadir"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/node"
)

// complete fences this member, whose node has etcd's data, and reports whether it may serve clients.
//
// Invariant (one quorum): no member serves until a quorum of etcd's voters is fenced. Sett's own quorum is not enough,
// because it counts only the members that have moved. A member that serves has seen that quorum, which is permanent.
func (t *Takeover) complete(ctx context.Context, n *node.Node) (done bool, err error) {
	if !t.fenced.Load() {
		if err := t.fence(n); err != nil {
			return false, err
		}
	}
	reports, serving := n.TakeoverProgress(ctx)
	reports = slices.DeleteFunc(reports, func(d cluster.EtcdData) bool { return d.Cluster != t.data.Cluster })
	if !serving && !quorumIsFenced(reports) {
		t.say("the cluster has the data of etcd, and waits until a majority of etcd's voters has closed its data " +
			"directories to etcd: start Sett on the other members, and see their logs")
		return false, nil
	}
	t.dir.Done, t.dir.Report = true, nil
	err = t.dir.Save()
	return err == nil, err
}

func (t *Takeover) fence(n *node.Node) error {
	if !t.dir.Fenced {
		now, err := os.Stat(databaseIn(t.cfg.Dir))
		if err != nil || !os.SameFile(now, t.database) || !now.ModTime().Equal(t.database.ModTime()) {
			return errors.New("etcd's database has changed since this member has read it: restart the member")
		}
		if err := t.checkNotAhead(n.FSM()); err != nil {
			return fmt.Errorf("%w, so it may lack writes; to join it nevertheless, move everything out of the data "+
				"directory", err)
		}
	}
	t.dir.Report = &datadir.Report{Data: t.data, Members: t.Members, Self: t.Self, Restored: t.restored}
	err := t.dir.Fence()
	t.fenced.Store(err == nil)
	return err
}

// checkNotAhead returns an error if etcd's database is newer than the data that the cluster has taken over. The log
// may be longer: etcd has not acknowledged those entries.
func (t *Takeover) checkNotAhead(f *fsm.FSM) error {
	// Changes of users and leases take no revision.
	if term, index := f.EtcdEnd(); term != 0 && t.stored.compare(position{term, index}) > 0 {
		return fmt.Errorf("etcd's database has entry %d of term %d, and the cluster continues from entry %d of term %d",
			t.stored.index, t.stored.term, index, term)
	}
	// The cluster's history begins at the revision that it has taken over, or later.
	if oldest := uint64(max(f.Info().Oldest, 1)); t.files.Revision > oldest {
		return fmt.Errorf("etcd's files have the revision %d, and the cluster continues from %d", t.files.Revision, oldest)
	}
	return nil
}

// quorumIsFenced reports whether the fenced members are a quorum by the newest list of etcd's voters.
func quorumIsFenced(reports []cluster.EtcdData) bool {
	var newest cluster.EtcdData
	fenced := map[uint64]bool{}
	for _, d := range reports {
		fenced[d.Member] = d.Fenced
		if d.LastTerm > newest.LastTerm || d.LastTerm == newest.LastTerm && d.Last >= newest.Last {
			newest = d
		}
	}
	open := slices.DeleteFunc(slices.Clone(newest.Voters), func(voter uint64) bool { return fenced[voter] })
	return 2*len(open) < len(newest.Voters)
}
