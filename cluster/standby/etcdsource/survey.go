package etcdsource

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore/etcd"
)

var _ role.LogSource = (*Source)(nil)

// Survey implements [role.Source]. etcd does not reveal its backups, or the encryption of its disks.
func (s *Source) Survey(ctx context.Context) (survey role.Survey, err error) {
	setup, err := s.Setup(ctx)
	if err != nil {
		return survey, err
	}
	t := &survey.Traits
	t.Closed, t.NeedsCertificate = setup.Closed(), setup.NeedsCertificate
	err = s.client.Do(ctx, func(conn *etcd.Conn) error {
		_, index, err := position(ctx, conn)
		if err != nil {
			return err
		}
		if old := s.index.Load(); index > old {
			s.index.CompareAndSwap(old, index)
		}
		t.Features = &kv.NodeFeatures{EtcdAPI: true, TLS: conn.Secure(), CertLogin: t.Closed && !s.hasUser}
		survey.Emulated = conn.IsSett(ctx)
		return nil
	})
	return survey, err
}

// WasRestored implements [role.LogSource].
//
// A restore with --bump-revision and --mark-compacted looks like many writes and a compaction. But it begins a new Raft
// log, and each revision takes an entry. A log of 8 entries can't have led from revision 52 to 1 000 000 002.
func (s *Source) WasRestored(ctx context.Context, rev kv.Revision) (restored bool, err error) {
	seen := s.index.Load()
	err = s.client.Do(ctx, func(conn *etcd.Conn) error {
		newest, index, err := position(ctx, conn)
		restored = index != 0 && (index < seen || newest > rev+kv.Revision(index)) // other servers of the API have no log
		return err
	})
	return restored, err
}

// position returns etcd's revision, and a commit index that includes it.
func position(ctx context.Context, conn *etcd.Conn) (kv.Revision, uint64, error) {
	rev, err := etcd.Newest(ctx, conn)
	if err != nil {
		return 0, 0, err
	}
	st, err := pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
	return rev, st.GetRaftIndex(), err
}
