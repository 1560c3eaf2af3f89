package takeover

import (
	"context"
	"fmt"
	"slices"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/internal/cli/etcdimport"
	"github.com/settkv/sett/internal/standin/datadir"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
)

func (t *Takeover) read(ctx context.Context, logs []string) error {
	db, err := etcdimport.Describe(ctx, databaseIn(t.cfg.Dir))
	if err != nil {
		return err
	}
	w, err := readWAL(logs, db.ConsistentIndex)
	if err != nil {
		return err
	}
	if w.last < db.ConsistentIndex {
		return fmt.Errorf("its log ends at index %d, before its database, which ends at %d", w.last, db.ConsistentIndex)
	}
	t.data = cluster.EtcdData{
		Cluster: w.cluster, Member: w.member, Applied: db.ConsistentIndex, AppliedTerm: db.Term, Last: w.last, LastTerm: w.lastTerm, LastWrite: w.lastWrite,
	}
	t.files = datadir.Fingerprint{
		Cluster: w.cluster, Member: w.member, Applied: db.ConsistentIndex, Revision: uint64(db.Revision),
		Checksum: w.checksum,
	}
	t.restored = w.lastTerm == 1 && w.hasSnapshot // etcd's first leader has term 2
	for _, m := range db.Members {
		member := kv.ListedMember{Number: m.ID, Name: m.Name, PeerURLs: m.PeerURLs, Learner: m.Learner}
		switch {
		case m.ID == w.member:
			member.Name, member.Learner = t.cfg.Name, m.Learner && !t.cfg.Alone
			t.Self = member
		case t.cfg.Alone:
			continue
		}
		if t.Members = append(t.Members, member); !member.Learner {
			t.data.Voters = append(t.data.Voters, m.ID)
		}
	}
	if t.Self.Number == 0 || len(t.data.Voters) == 0 {
		return fmt.Errorf("its database does not list the member %x, which was removed or has never run", w.member)
	}
	return nil
}

// peers returns the reports of those members that belong to the same cluster of etcd, this one included.
func (t *Takeover) peers(ctx context.Context, n *node.Node) []cluster.EtcdData {
	others := slices.DeleteFunc(n.EtcdData(ctx), func(d cluster.EtcdData) bool { return d.Cluster != t.data.Cluster || d.Member == t.data.Member })
	return append(others, t.data)
}
