package consensus

import (
	"context"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/internal/wait"
)

// InstallSnapshot sends a snapshot.
func (t *transport) InstallSnapshot(id raft.ServerID, addr raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if !t.leads(args.Term) {
		return errOldTerm
	}
	err := t.install(id, addr, args, resp, data)
	if err != nil {
		// An open snapshot keeps replaced values on disk, so it must not stay open while the server is silent. raft
		// closes it a second time.
		if c, ok := data.(io.Closer); ok {
			_ = c.Close()
		}
		t.awaitResponse(id, args.Term)
	}
	return err
}

// install sends a snapshot, unless the follower has its last entry. Meanwhile the log after the snapshot is kept.
func (t *transport) install(id raft.ServerID, addr raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	in := &install{has: args.LastLogIndex, size: uint64(args.Size)}
	defer t.c.installing(string(id), in)()
	t.c.opened()
	if has, err := t.probe(id, addr, args); err != nil || has.Success || has.Term > args.Term {
		resp.Term, resp.Success = has.Term, has.Success
		return err
	}
	t.c.log.Info("sending a snapshot", "server", string(id), "index", args.LastLogIndex, "bytes", args.Size)
	ctx, cancel := context.WithCancel(t.c.ctx)
	defer cancel()
	t.c.goRun(func() { t.endLostInstall(ctx, string(id), args.Term) })
	sent := time.Now()
	err := t.NetworkTransport.InstallSnapshot(id, t.target(id, addr), args, resp, t.c.pace(data, id, in.startBytes))
	// Invariant (corruption does not spread): the follower may have found that this server's data is corrupt.
	if stream, ok := data.(interface{ NotInstalled() }); ok && (err != nil || !resp.Success) {
		stream.NotInstalled()
	}
	if err == nil && resp.Success && resp.Term == args.Term {
		t.c.acks.record(string(id), ack{term: args.Term, sent: sent, toRaft: sent, match: args.LastLogIndex, matchTerm: args.LastLogTerm})
	}
	return err
}

// probe sends a message without entries that follows on the snapshot's last entry. Success in the response means that the
// follower has that entry, in its log or as the end of its own snapshot.
//
// If responses were lost, raft can wrongly conclude that a follower is far behind, and send it a snapshot. The follower
// rejects the snapshot, because its log continues it. raft then sends no entries until it has a newer snapshot. That
// takes a commit, which may need this very follower. The probe avoids this deadlock.
func (t *transport) probe(id raft.ServerID, addr raft.ServerAddress, snapshot *raft.InstallSnapshotRequest) (raft.AppendEntriesResponse, error) {
	for {
		var resp raft.AppendEntriesResponse
		err := t.append(id, addr, &raft.AppendEntriesRequest{
			RPCHeader: snapshot.RPCHeader, Term: snapshot.Term, PrevLogEntry: snapshot.LastLogIndex, PrevLogTerm: snapshot.LastLogTerm,
		}, &resp)
		if err != nil || !resp.Success || !fromInbox(&resp) {
			return resp, err
		}
	}
}

// lostAfter is the number of checks in a row, half an RPCTimeout apart, after which endLostInstall ends a transfer.
const lostAfter = 4

// endLostInstall detects a snapshot transfer that the follower has abandoned, and closes its connection. raft does not
// respond to heartbeats while it installs a snapshot. If it keeps responding, the follower has restarted or given up,
// and the close of the connection was lost in the network. The follower would get no entries until the transfer ends.
func (t *transport) endLostInstall(ctx context.Context, id string, term uint64) {
	for idle, since := 0, time.Now(); wait.For(ctx, t.c.cfg.RPCTimeout/2); since = time.Now() {
		conn := t.c.stream.link(id).sending.Load() // nil until raft's buffer is full for the first time
		if a, ok := t.c.acks.get(id, term); conn == nil || !ok || a.toRaft.Before(since) {
			idle = 0
		} else if idle++; idle == lostAfter {
			_ = conn.Close()
			return
		}
	}
}

// needs reports whether the cluster can't commit without server id: no server leads, or this one has no quorum without it.
func (c *Consensus) needs(id raft.ServerID) bool {
	if !c.IsLeader() {
		return c.Leader() == ""
	}
	servers, term, t0 := c.servers(), c.raft.CurrentTerm(), time.Now().Add(-c.cfg.HeartbeatTimeout)
	return !isQuorum(servers, func(other string) bool { return other != string(id) && c.confirms(other, term, t0) })
}
