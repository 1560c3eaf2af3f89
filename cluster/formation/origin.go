package formation

import (
	"fmt"
	"slices"
	"time"

	"github.com/settkv/sett/cluster/gossip"
	"github.com/settkv/sett/internal/codec"
)

// The members of etcd that nodes take over may disagree: one has missed a removal, or was restored from a snapshot. So
// each node tells gossip the origin of its files, and two rules follow from the origins. For example, the files of n1
// list the voters 1, 2 and 3, and newer ones of n2 list 2 and 3. Then n2 and n3 form the cluster, and n1 stays out.
//
// Invariant (one formation): a restored snapshot begins a new cluster, which ignores the cluster that it replaces.
// Among files of one cluster of etcd, the newest say who is a member.

// Origin describes the files of etcd that a node takes over. It is zero if there are none, or if they are unknown.
type Origin struct {
	Cluster, Member uint64
	Snapshot        uint64 // the revision of a restored snapshot on which etcd has not run, or 0
	Applied         uint64
	Voters          []uint64 // sorted
}

// TakingOver reports whether this node continues a cluster of etcd, and serves no clients yet.
func (f *Formation) TakingOver() bool { return f.cfg.TakingOver != nil && f.cfg.TakingOver() }

// Origin returns the origin of this node's files while it takes over.
func (f *Formation) Origin() Origin {
	if !f.TakingOver() {
		return Origin{}
	}
	return f.cfg.Files
}

// Known reports whether o describes any files.
func (o Origin) Known() bool { return o.Member != 0 }

// encode returns the value of gossip.Meta.Origin.
func (o Origin) encode() string {
	if !o.Known() {
		return ""
	}
	var e codec.Encoder
	e.Uvarint(o.Cluster, o.Member, o.Snapshot, o.Applied)
	e.Uvarint(o.Voters...)
	return string(e.Buf)
}

// OriginOf decodes m.Origin. A malformed one is unknown.
func OriginOf(m gossip.Meta) Origin {
	d := codec.Decoder{Buf: []byte(m.Origin)}
	o := Origin{Cluster: d.Uvarint(), Member: d.Uvarint(), Snapshot: d.Uvarint(), Applied: d.Uvarint()}
	for len(d.Buf) > 0 {
		o.Voters = append(o.Voters, d.Uvarint())
	}
	if d.Err != nil {
		return Origin{}
	}
	return o
}

// restore returns a hash that is equal on all members that were restored together, or "" if the files are not restored.
func (o Origin) restore() string {
	if o.Snapshot == 0 {
		return ""
	}
	return HashToken(fmt.Sprint(o.Cluster, o.Snapshot))
}

// Excludes reports whether a node with the files o must stay apart from the node m, and from the cluster of m.
func (o Origin) Excludes(m gossip.Meta) bool {
	if !o.Known() {
		return false
	}
	other := OriginOf(m)
	return other.Known() && (other.Cluster != o.Cluster || other.Snapshot != o.Snapshot) ||
		m.ClusterID != "" && RestoreOf(m.ClusterID) != o.restore()
}

// Newest returns the newest files among o and the peers' files of the same cluster of etcd. A sole voter heeds no peer,
// because an operator may have dropped the other members by force.
func (o Origin) Newest(peers []gossip.Sighting) Origin {
	if len(o.Voters) <= 1 {
		return o
	}
	for _, p := range peers {
		if other := OriginOf(p.Meta); other.Applied > o.Applied && !o.Excludes(p.Meta) {
			o = other
		}
	}
	return o
}

// possibleFounders returns the peers that count for the formation on a node with the files o. Peers in a cluster and
// peers without known files always count.
func (o Origin) possibleFounders(peers []gossip.Sighting) []gossip.Sighting {
	if !o.Known() {
		return peers
	}
	voters, agreeing := o.Newest(peers).Voters, 0
	agrees := func(x Origin) bool { return slices.Equal(x.Voters, voters) && slices.Contains(voters, x.Member) }
	if agrees(o) {
		agreeing++
	}
	for _, p := range peers {
		if agrees(OriginOf(p.Meta)) {
			agreeing++
		}
	}
	// A voter with an outdated list would refuse the proposals of the others. It joins later, unless they need it.
	founds := func(x Origin) bool {
		return agrees(x) || slices.Contains(voters, x.Member) && agreeing < quorum(len(voters))
	}
	return slices.DeleteFunc(slices.Clone(peers), func(p gossip.Sighting) bool {
		other := OriginOf(p.Meta)
		return p.ClusterID == "" && other.Known() && (!founds(o) || !founds(other))
	})
}

// sameOrigin is the remedy for a node whose files don't match those of the other nodes.
const sameOrigin = "To restore the cluster, restore the same snapshot with the same flags on all members. " +
	"To join the others and use their data, move everything out of this node's data directory"

// OtherOrigin is the reason why such a node does not join a cluster.
const OtherOrigin = "this node's data comes from another cluster or restore. " + sameOrigin

// keepsApart reports whether this node has no cluster yet, and its files keep it apart from the node m.
func (f *Formation) keepsApart(m gossip.Meta) bool {
	d := f.state.load()
	promised := d.Promise != nil && d.Promise.ClusterID == m.ClusterID
	return d.ClusterID == "" && !promised && f.Origin().Excludes(m)
}

// noteApart records for the readiness check that this node ignores the node m.
func (f *Formation) noteApart(m gossip.Meta) {
	reason := fmt.Sprintf("This node ignores %s, whose data comes from another cluster or restore. %s", m.Name, sameOrigin)
	f.ignored.Store(&rejection{reason: reason, at: time.Now()})
}

// whyApart returns sentences about a node that this node has ignored recently, or "".
func (f *Formation) whyApart() string {
	if r := f.ignored.Load(); r != nil && time.Since(r.at) < rejectionShownFor {
		return ". " + r.reason
	}
	return ""
}

// RemovedFromEtcd continues a sentence about a node with the files of a member that the cluster does not have.
func RemovedFromEtcd(member uint64) string {
	return fmt.Sprintf("has etcd's files of the member %x, which was removed or belongs to another cluster. "+
		"Keep the files until you have checked that the running cluster has your data: members without files may have "+
		"formed an empty one. To join it, move everything out of the data directory", member)
}
