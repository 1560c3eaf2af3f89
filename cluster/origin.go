package cluster

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/kv"
)

// A node that takes over from etcd tells gossip the origin of its files. Two rules follow from the origins.
//
// Invariant (one formation): a restored snapshot begins a new cluster, which ignores the cluster that it replaces.
// Among files of one cluster of etcd, the newest say who is a member.

// origin describes the files of etcd that a node takes over. It is zero if there are none, or if they are unknown.
type origin struct {
	cluster, member uint64
	snapshot        uint64 // see Config.EtcdSnapshot
	applied         uint64
	voters          []uint64 // sorted
}

// ownOrigin returns the origin of this node's files while it takes over.
func (c *Cluster) ownOrigin() origin {
	if !c.takingOver() {
		return origin{}
	}
	d := &c.cfg.Etcd
	return origin{
		cluster: d.Cluster, member: d.Member, snapshot: c.cfg.EtcdSnapshot, applied: d.Applied,
		voters: slices.Sorted(slices.Values(d.Voters)),
	}
}

func (o origin) known() bool { return o.member != 0 }

// encode returns the value of meta.Origin.
func (o origin) encode() string {
	if !o.known() {
		return ""
	}
	var b []byte
	for _, n := range append([]uint64{o.cluster, o.member, o.snapshot, o.applied}, o.voters...) {
		b = binary.AppendUvarint(b, n)
	}
	return string(b)
}

// origin decodes m.Origin. A malformed one is unknown.
func (m meta) origin() origin {
	var all []uint64
	for b := []byte(m.Origin); len(b) > 0; {
		n, size := binary.Uvarint(b)
		if size <= 0 {
			return origin{}
		}
		all, b = append(all, n), b[size:]
	}
	if len(all) < 4 {
		return origin{}
	}
	return origin{cluster: all[0], member: all[1], snapshot: all[2], applied: all[3], voters: all[4:]}
}

// restore returns a hash that is equal on all members that were restored together, or "" if the files are not restored.
func (o origin) restore() string {
	if o.snapshot == 0 {
		return ""
	}
	return hashToken(fmt.Sprint(o.cluster, o.snapshot))
}

// excludes reports whether a node with the files o must stay apart from the node m, and from the cluster of m.
func (o origin) excludes(m meta) bool {
	if !o.known() {
		return false
	}
	other := m.origin()
	return other.known() && (other.cluster != o.cluster || other.snapshot != o.snapshot) ||
		m.ClusterID != "" && restoreOf(m.ClusterID) != o.restore()
}

// newest returns the newest files among o and the peers' files of the same cluster of etcd. A sole voter heeds no peer,
// because an operator may have dropped the other members by force.
func (o origin) newest(peers []sighting) origin {
	if len(o.voters) <= 1 {
		return o
	}
	for _, p := range peers {
		if other := p.origin(); other.applied > o.applied && !o.excludes(p.meta) {
			o = other
		}
	}
	return o
}

// possibleFounders returns the peers that count for the formation on a node with the files o. Peers in a cluster and
// peers without known files always count.
func (o origin) possibleFounders(peers []sighting) []sighting {
	if !o.known() {
		return peers
	}
	voters, agreeing := o.newest(peers).voters, 0
	agrees := func(x origin) bool { return slices.Equal(x.voters, voters) && slices.Contains(voters, x.member) }
	if agrees(o) {
		agreeing++
	}
	for _, p := range peers {
		if agrees(p.origin()) {
			agreeing++
		}
	}
	// A voter with an outdated list would refuse the proposals of the others. It joins later, unless they need it.
	founds := func(x origin) bool {
		return agrees(x) || slices.Contains(voters, x.member) && agreeing < quorum(len(voters))
	}
	return slices.DeleteFunc(slices.Clone(peers), func(p sighting) bool {
		other := p.origin()
		return p.ClusterID == "" && other.known() && (!founds(o) || !founds(other))
	})
}

// sameOrigin is the remedy for a node whose files don't match those of the other nodes.
const sameOrigin = "To restore the cluster, restore the same snapshot with the same flags on all members. " +
	"To join the others and use their data, move everything out of this node's data directory"

// otherOrigin is the reason why such a node does not join a cluster.
const otherOrigin = "this node's data comes from another cluster or restore. " + sameOrigin

// keepsApart reports whether this node has no cluster yet, and its files keep it apart from the node m.
func (c *Cluster) keepsApart(m meta) bool {
	d := c.state.load()
	if d.ClusterID != "" || d.Promise != nil && d.Promise.ClusterID == m.ClusterID {
		return false
	}
	_, earlier := c.earlierRestores.Load(m.ClusterID)
	return earlier || c.ownOrigin().excludes(m)
}

// noteApart records for the readiness check that this node ignores the node m.
func (c *Cluster) noteApart(m meta) {
	reason := fmt.Sprintf("This node ignores %s, whose data comes from another cluster or restore. %s", m.Name, sameOrigin)
	c.ignored.Store(&rejection{reason: reason, at: time.Now()})
}

// whyApart returns sentences about a node that this node has ignored recently, or "".
func (c *Cluster) whyApart() string {
	if r := c.ignored.Load(); r != nil && time.Since(r.at) < rejectionShownFor {
		return ". " + r.reason
	}
	return ""
}

// runRestoreCheck finds clusters that come from an earlier restore of this node's snapshot. Their ids match the files,
// but this member has already run in them.
func (c *Cluster) runRestoreCheck(ctx context.Context) {
	own := c.ownOrigin()
	for own.snapshot != 0 && c.ClusterID() == "" && sleep.For(ctx, c.cfg.Timing.Reconcile) {
		for _, p := range c.gossip.alive() {
			if p.ClusterID == "" {
				continue
			}
			if id, err := c.identify(ctx, p.RaftAddr); err == nil && slices.Contains(id.UsedNumbers, own.member) {
				c.earlierRestores.Store(id.ClusterID, true)
				c.noteApart(p.meta)
			}
		}
	}
}

// usedNumbers returns the value of identity.UsedNumbers.
func (c *Cluster) usedNumbers() (used []uint64) {
	if restoreOf(c.ClusterID()) == "" || c.takingOver() {
		return nil
	}
	records := c.cfg.Directory.Records()
	awaited := unstarted(records, c.cfg.Consensus.Configuration())
	for _, r := range records {
		if r.Number != 0 && !slices.ContainsFunc(awaited, func(a kv.MemberRecord) bool { return a.Number == r.Number }) {
			used = append(used, r.Number)
		}
	}
	return used
}

// newestFiles returns the newest files that the leader knows while it takes over.
func (w *world) newestFiles() origin {
	return w.peers[w.self].origin().newest(slices.Collect(maps.Values(w.peers)))
}

// hasEtcdMember reports whether an id of etcd belongs to a member. During the takeover the records may be missing or
// come from outdated files, so the newest files decide.
func (w *world) hasEtcdMember(number uint64) bool {
	r, found := w.byNumber(number)
	newest := w.newestFiles()
	if !newest.known() || !found && w.hasNumber(number) {
		return found
	}
	listed, _ := find(w.listed, func(m kv.ListedMember) bool { return m.Number == number })
	learner := r.Learner || listed.Learner && w.enrolling()
	return learner || number == newest.member || slices.Contains(newest.voters, number)
}

// unlisted returns the members that etcd's final list lacks, while the leader takes over. Nodes with outdated files may
// have formed the cluster before they saw newer ones.
func (w *world) unlisted(list []kv.ListedMember) []kv.MemberRecord {
	if !w.peers[w.self].Takeover {
		return nil
	}
	return slices.DeleteFunc(w.members(), func(r kv.MemberRecord) bool {
		number := cmp.Or(w.peers[r.ServerID].origin().member, r.Number)
		if number == 0 {
			return indexInList(list, r.ID, w.addr(r)) >= 0
		}
		return slices.ContainsFunc(list, func(m kv.ListedMember) bool { return m.Number == number })
	})
}
