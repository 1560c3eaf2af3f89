package etcd

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/etcdfile"
)

// alarmBucket has etcd's alarms as its keys.
const alarmBucket = "alarm"

// State is the data of etcd, except for the keys in its file.
type State struct {
	// Compacted is the oldest revision that can be read, or 0 before the first compaction.
	Revision, Compacted kv.Revision
	// Leases has the granted seconds of each lease.
	Leases map[kv.LeaseID]int64
	Auth   etcdfile.Auth
	Alarms map[Alarm]bool
	// Changed has the keys that were written after the file's revision. A deleted key has the value nil.
	Changed map[string]*mvccpb.KeyValue
}

// Alarm is an alarm of etcd. Member is 0 if etcd could not tell which member it concerns.
type Alarm struct {
	Type   pb.AlarmType
	Member uint64
}

// Alarmed returns the members for which an alarm is raised, in any order.
func (s *State) Alarmed(kind pb.AlarmType) (members []uint64) {
	for a := range s.Alarms {
		if a.Type == kind {
			members = append(members, a.Member)
		}
	}
	return members
}

func (f *file) readState() (s State, err error) {
	s = State{Revision: f.rev, Compacted: f.compacted(), Leases: map[kv.LeaseID]int64{}, Alarms: map[Alarm]bool{}}
	s.Auth, err = readAuth(f.each)
	if err != nil {
		return s, err
	}
	if err := f.readLeases(s.Leases); err != nil {
		return s, err
	}
	return s, f.each(alarmBucket, func(k, _ []byte) error {
		var a pb.AlarmMember
		if decode(k, &a) != nil {
			return corrupt("an alarm can't be decoded")
		}
		s.Alarms[Alarm{a.Alarm, a.MemberID}] = true
		return nil
	})
}

// Change is a put or a deletion in etcd's history. Item is nil for a deletion.
type Change struct {
	Revision kv.Revision
	Key      string
	Item     *mvccpb.KeyValue
}

// History calls do with each change in a file, oldest first. do may keep the change. History writes nothing.
func History(ctx context.Context, path string, do func(Change)) error {
	f := &file{path: path}
	defer f.close()
	return f.guard(func() error {
		if err := f.open(ctx); err != nil {
			return err
		}
		return f.eachChange(func(_ []byte, c Change) error {
			do(c)
			return ctx.Err()
		})
	})
}
