package takeover

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/kv"
)

const (
	// runEtcd is the remedy if etcd must apply its log itself. etcd 3.4 records its position only with a write.
	runEtcd = "stop all members, run etcd on them again until it is healthy, stop its clients, put any key, " +
		"stop etcd with SIGTERM, and start Sett again"
	// trustOne is the remedy if the members' data may differ.
	trustOne = "start a member whose data you trust with --force-new-cluster, " +
		"and add the others with empty data directories"
)

// choose returns the member whose data the cluster continues. present has the members that run.
//
// etcd acknowledges a write once a quorum of logs has it. So, as in Raft's election, a member has every such write
// unless the voters with newer logs can form a quorum. An absent voter counts as having a newer log.
func choose(present []cluster.EtcdData) (chosen cluster.EtcdData, err error) {
	present = slices.SortedFunc(slices.Values(present), func(a, b cluster.EtcdData) int {
		return cmp.Or(appliedOf(b).compare(appliedOf(a)), cmp.Compare(a.Member, b.Member))
	})
	newest := present[0]
	if len(newest.Corrupt) > 0 {
		return chosen, errAlarm(newest.Corrupt)
	}
	if err := checkComplete(newest, newest.Voters, present); err != nil {
		return chosen, err
	}
	for _, d := range present {
		if prevails(d, present) && checkComplete(d, newest.Voters, present) == nil {
			return d, nil
		}
	}
	return chosen, fmt.Errorf("the data of etcd's member %x differs from that of %s, and no majority decides: "+
		"start Sett on all members; if all run, %s", newest.Member, listIDs(differing(newest, present)), trustOne)
}

// errAlarm returns the error for the alarm CORRUPT, with which etcd serves no keys either.
func errAlarm(members []uint64) error {
	which := "member " + listIDs(members)
	if slices.Contains(members, 0) {
		which = "an unknown member"
	}
	return fmt.Errorf("etcd has raised the alarm CORRUPT for %s: "+
		"replace that member while etcd runs, and run etcdctl alarm disarm; or %s", which, trustOne)
}

// checkComplete returns an error if d may lack a write that etcd has acknowledged.
func checkComplete(d cluster.EtcdData, voters []uint64, present []cluster.EtcdData) error {
	var absent, newer []uint64
	for _, voter := range voters {
		switch i := slices.IndexFunc(present, func(p cluster.EtcdData) bool { return p.Member == voter }); {
		case i < 0:
			absent = append(absent, voter)
		case position{present[i].LastTerm, present[i].Last}.compare(appliedOf(d)) > 0:
			newer = append(newer, voter)
		}
	}
	switch minority := len(voters) / 2; {
	case len(absent) > minority:
		return fmt.Errorf("etcd's members %s may have acknowledged writes that the others lack: "+
			"start Sett on their data too; %s", listIDs(absent), cluster.IfMajorityIsLost)
	case len(absent)+len(newer) > minority:
		return fmt.Errorf("etcd may have acknowledged writes after index %d that the members %s can't apply: %s",
			d.Applied, listIDs(newer), runEtcd)
	}
	return nil
}

// prevails reports whether more members confirm d than any member that contradicts d.
func prevails(d cluster.EtcdData, present []cluster.EtcdData) bool {
	siding := func(with, against cluster.EtcdData) (n int) {
		for _, p := range present {
			if compare(p, with) == equal && compare(p, against) == different {
				n++
			}
		}
		return n
	}
	return !slices.ContainsFunc(present, func(rival cluster.EtcdData) bool {
		return compare(d, rival) == different && siding(d, rival) <= siding(rival, d)
	})
}

// differing returns the members whose data contradicts d.
func differing(d cluster.EtcdData, present []cluster.EtcdData) (members []uint64) {
	for _, p := range present {
		if compare(d, p) == different {
			members = append(members, p.Member)
		}
	}
	return members
}

type likeness int

const (
	unknown likeness = iota
	equal
	different
)

func likenessOf(a, b uint64) likeness {
	if a == b {
		return equal
	}
	return different
}

// compare compares the data of two members at the newest revision for which both have a checksum.
func compare(a, b cluster.EtcdData) likeness {
	switch order := appliedOf(a).compare(appliedOf(b)); {
	case order == 0:
		return likenessOf(a.Checksum, b.Checksum)
	case order > 0:
		return compare(b, a)
	}
	shared := a.Revision
	if a.AppliedTerm != b.AppliedTerm { // a later leader may have replaced the entries that only a's log has
		shared = a.StoredRevision
	}
	if b.Revision < shared {
		return different
	}
	var at kv.Revision
	for rev := range a.Checksums {
		if _, ok := b.Checksums[rev]; ok && rev <= shared {
			at = max(at, rev)
		}
	}
	if at == 0 {
		return unknown
	}
	return likenessOf(a.Checksums[at], b.Checksums[at])
}

func appliedOf(d cluster.EtcdData) position { return position{d.AppliedTerm, d.Applied} }

// listIDs formats the ids of members as etcdctl does.
func listIDs(ids []uint64) string {
	var texts []string
	for _, id := range slices.Sorted(slices.Values(ids)) {
		texts = append(texts, fmt.Sprintf("%x", id))
	}
	return strings.Join(texts, ", ")
}
