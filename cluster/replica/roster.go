package replica

import (
	"context"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

// Enroll gives the member with the peer address or the name of each entry that entry's number, role and peer URLs. Each other
// entry becomes an unstarted member. Enroll is idempotent.
func (s *Session) Enroll(ctx context.Context, list []roster.ListedMember, w *request.Trace) error {
	if len(list) == 0 {
		return nil
	}
	_, err := s.ChangeMembers(ctx, MemberChange{Enroll: list}, w)
	return err
}

// Roster returns the servers and the unstarted members. With kv.Linearizable it includes every change that was acknowledged
// before the call, and none that is not committed. With any other level it returns what this node knows.
func (s *Session) Roster(ctx context.Context, level kv.Consistency) ([]roster.Entry, error) {
	if level != kv.Linearizable {
		return s.r.cluster.Roster(), nil
	}
	var roster []roster.Entry
	err := s.r.consensus.ReadMembers(ctx, func(ctx context.Context) error {
		err := s.r.whileServing(ctx, s.r.catchUp)
		roster = s.r.cluster.Roster()
		return err
	})
	if err != nil {
		return nil, err
	}
	return roster, nil
}

// MemberRecord returns the record of a server. Only its ServerID is set if this node has applied none.
func (r *Replica) MemberRecord(serverID string) roster.MemberRecord {
	record, _ := r.fsm.Record(serverID)
	record.ServerID = serverID
	return record
}

// MemberNumber returns the id of a server in etcd's API. It is 0 only for "".
func (r *Replica) MemberNumber(serverID string) uint64 {
	if record, _ := r.fsm.Record(serverID); record.Number != 0 {
		return record.Number
	}
	return roster.NumberOf(serverID)
}

// removes reports whether c removes this node.
func (r *Replica) removes(c MemberChange) bool {
	if c.Roster != nil {
		return c.Roster.Action == roster.Remove && c.Roster.Member.Number == r.MemberNumber(r.cfg.ServerID)
	}
	return c.Remove == r.cfg.ID || c.Remove == r.cfg.ServerID
}
