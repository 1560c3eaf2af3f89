package node

import (
	"time"

	"github.com/settkv/sett/httpapi/etcdapi"
)

// scrapeAsEtcd adds the state of the node under the names of etcd's metrics. Package etcdapi adds those of the API.
func (n *Node) scrapeAsEtcd(p etcdapi.Page) {
	store := n.replica.Load()
	_, hasLeader := store.Leader()
	p.Gauge("etcd_server_has_leader", "1 while this node knows a leader.", oneIf(hasLeader))
	p.Gauge("etcd_server_is_leader", "1 on the leader.", oneIf(n.consensus.IsLeader()))
	p.Gauge("etcd_server_is_learner", "1 on a node that does not vote.", oneIf(store.Nonvoter()))
	p.Gauge("etcd_server_id", "The id of this member.", 1, "server_id", n.etcd.MemberLabel(n.identity.ServerID))
	p.Counter("etcd_server_leader_changes_seen_total", "Times that this node has learned of a new leader.", float64(n.consensus.LeadersSeen()))

	info, leases := n.fsm.Info(), n.fsm.LeaseStats()
	puts, deletes := n.fsm.KeyChanges()
	p.Gauge("etcd_server_proposals_committed_total", "Commit index. Several writes may share an entry.", float64(n.consensus.CommitIndex()))
	p.Gauge("etcd_server_proposals_applied_total", "Applied index. Several writes may share an entry.", float64(info.Applied))
	p.Gauge("etcd_debugging_mvcc_keys_total", "Live keys.", float64(info.Keys))
	p.Gauge("etcd_debugging_mvcc_current_revision", "Newest revision of the data on this node.", float64(info.Revision))
	p.Gauge("etcd_debugging_mvcc_compact_revision", "Oldest revision that etcd's clients can read.", float64(info.Floor))
	p.Counter("etcd_mvcc_put_total", "Puts of keys that this node has applied.", float64(puts))
	p.Counter("etcd_mvcc_delete_total", "Deletions of keys that this node has applied.", float64(deletes))
	p.Counter("etcd_debugging_lease_renewed_total", "Renewals of leases that this node has served as leader.", float64(leases.Renewals))
	p.Counter("etcd_debugging_server_lease_expired_total", "Leases that have expired.", float64(leases.Expiries))

	phase := n.metrics.seconds.WithLabelValues
	p.Histogram("etcd_disk_wal_fsync_duration_seconds", "Time to write and sync entries of the Raft log.", phase("append"))
	p.Histogram("etcd_disk_backend_commit_duration_seconds", "Time to apply a batch of entries and commit it to the data store.", phase("apply"))
	p.Histogram("etcd_debugging_snap_save_total_duration_seconds", "Time to save a Raft snapshot.", phase("snapshot"))
	n.scrapePeers(p)
}

func (n *Node) scrapePeers(p etcdapi.Page) {
	var others []string
	for _, s := range n.consensus.Configuration() {
		if s.ID != n.identity.ServerID {
			others = append(others, s.ID)
		}
	}
	for server, t := range n.port.Traffic(others) {
		id := n.etcd.MemberLabel(server)
		p.Counter("etcd_network_peer_sent_bytes_total", "Bytes sent to a member.", float64(t.SentBytes), "To", id)
		p.Counter("etcd_network_peer_received_bytes_total", "Bytes received from a member.", float64(t.ReceivedBytes), "From", id)
		p.Counter("etcd_network_peer_sent_failures_total", "Failed attempts to connect to a member.", float64(t.FailedDials), "To", id)
		p.Histogram("etcd_network_peer_round_trip_time_seconds", "Time until a member responded to a heartbeat of this node as leader.",
			n.metrics.roundTrips.WithLabelValues(server), "To", id)
	}
}

// noteRoundTrip records the time that a server took to respond to a heartbeat.
func (n *Node) noteRoundTrip(server string, d time.Duration) {
	if n.cfg.EtcdAddr != "" {
		n.metrics.roundTrips.WithLabelValues(server).Observe(d.Seconds())
	}
}
