package etcdsource

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore/etcd"
)

// lastLook bounds the read of a member that may be about to stop. Writes are paused meanwhile.
const lastLook = 250 * time.Millisecond

var errDisarmed = fmt.Errorf("%w: a client of etcd has disarmed the alarm CORRUPT", role.ErrUnfenced)

// alarmID returns the member id under which f raises its alarm: 5e77, and then three bytes each for the standby and
// for the number.
func alarmID(f role.Fence) uint64 {
	return 0x5e77<<48 | uint64(crc32.ChecksumIEEE([]byte(f.Standby))>>8)<<24 | f.Number&(1<<24-1)
}

// covers reports whether an alarm is that of f, or of an earlier fence of its standby.
func covers(f role.Fence, id uint64) bool {
	return alarmID(role.Fence{Standby: f.Standby}) <= id && id <= alarmID(f)
}

// CheckFence implements [role.Source].
func (s *Source) CheckFence(ctx context.Context, f role.Fence) (role.Fence, error) {
	if _, err := s.fenced(ctx, f); err != nil {
		return f, err
	}
	members, err := s.findMembers(ctx)
	if err != nil {
		return f, err
	}
	// A download of the users must not fall into the pause.
	if _, err := s.readUsers(ctx, etcd.AuthMark.CoversPasswords); err != nil {
		return f, err
	}
	text, err := json.Marshal(members)
	f.Members = string(text)
	return f, err
}

func membersOf(f role.Fence) (members []member, err error) {
	if json.Unmarshal([]byte(f.Members), &members) != nil || len(members) == 0 {
		return nil, errors.New("the switch has not recorded etcd's members; end it with sett standby switch --abort")
	}
	return members, nil
}

// alarms returns the member id of each alarm CORRUPT.
func (s *Source) alarms(ctx context.Context) (ids []uint64, err error) {
	res, err := pb.NewMaintenanceClient(s.client).Alarm(ctx, &pb.AlarmRequest{Action: pb.AlarmRequest_GET})
	for _, a := range res.GetAlarms() {
		if a.Alarm == pb.AlarmType_CORRUPT {
			ids = append(ids, a.MemberID)
		}
	}
	return ids, err
}

// fenced reports whether the alarm of f is raised. It fails if etcd has one that f does not cover.
func (s *Source) fenced(ctx context.Context, f role.Fence) (bool, error) {
	ids, err := s.alarms(ctx)
	for _, id := range ids {
		if !covers(f, id) {
			return false, fmt.Errorf("etcd has the alarm CORRUPT for the member %x: its data is corrupt, or another "+
				"switch has fenced it; fix the cause, and then run etcdctl alarm disarm", id)
		}
	}
	return slices.Contains(ids, alarmID(f)), err
}

func (s *Source) alarm(ctx context.Context, id uint64, action pb.AlarmRequest_AlarmAction) error {
	return s.client.Do(ctx, func(conn *etcd.Conn) error {
		if _, err := peek(ctx, conn, 0); err != nil { // the request must not reach another cluster
			return err
		}
		req := &pb.AlarmRequest{Action: action, MemberID: id, Alarm: pb.AlarmType_CORRUPT}
		_, err := pb.NewMaintenanceClient(conn).Alarm(ctx, req)
		return err
	})
}

// Fence implements [role.Source].
func (s *Source) Fence(ctx context.Context, f role.Fence) (kv.Revision, error) {
	members, err := membersOf(f)
	if err != nil {
		return 0, err
	}
	if err := s.alarm(ctx, alarmID(f), pb.AlarmRequest_ACTIVATE); err != nil {
		return 0, err
	}
	// Of two standbys that switch at once, at least one sees the alarm of the other here.
	if raised, err := s.fenced(ctx, f); err != nil {
		return 0, err
	} else if !raised {
		return 0, errDisarmed
	}
	s.client.ForgetSeen() // etcd may have been restored to a lower revision
	listed, final, err := s.listMembers(ctx)
	for _, l := range listed {
		if !slices.ContainsFunc(members, func(m member) bool { return m.ID == l.ID }) {
			return 0, fmt.Errorf("etcd has the new member %x; run sett standby switch --abort, and switch again", l.ID)
		}
	}
	return final, err
}

// Unfence implements [role.Source].
func (s *Source) Unfence(ctx context.Context, f role.Fence) error {
	ids, err := s.alarms(ctx)
	for _, id := range ids {
		if err == nil && covers(f, id) {
			err = s.alarm(ctx, id, pb.AlarmRequest_DEACTIVATE)
		}
	}
	return err
}

// Retire implements [role.Source]. It changes nothing, and does not wait for the members to stop.
func (s *Source) Retire(ctx context.Context, f role.Fence, final kv.Revision) error {
	members, err := membersOf(f)
	if err != nil {
		return err
	}
	err = each(members, func(_ int, m member) error { return s.checkStopped(ctx, m) })
	if err != nil {
		ctx, cancel := context.WithTimeout(ctx, lastLook)
		defer cancel()
		if raised, unknown := s.fenced(ctx, f); unknown == nil && !raised {
			err = errDisarmed
		}
	}
	if seen := s.client.Seen(); seen > final {
		return fmt.Errorf("%w, and etcd went on from revision %d to %d", errDisarmed, final, seen)
	}
	return err
}
