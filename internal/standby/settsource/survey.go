package settsource

import (
	"context"

	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// Head implements pair.Source.
func (s *Source) Head(ctx context.Context) (pair.Head, error) {
	head, err := s.plainHead(ctx)
	if err != nil || head.Role.Phase == kv.StandbyNone {
		return head, err
	}
	head, err = s.withRole(ctx, head)
	if head.Role.Phase == kv.StandbyNone { // it has switched meanwhile
		head.Role = pair.Role{}
	}
	return head, err
}

// HeadWithRole implements pair.RoleSource.
func (s *Source) HeadWithRole(ctx context.Context) (pair.Head, error) {
	head, err := s.plainHead(ctx)
	if err != nil {
		return head, err
	}
	return s.withRole(ctx, head)
}

// plainHead sets only the Phase of the Role.
func (s *Source) plainHead(ctx context.Context) (head pair.Head, err error) {
	err = s.link.each(ctx, pair.Query{Part: pair.PartHead}, func(f *files) error {
		h := f.Header()
		head = pair.Head{ClusterID: h.ClusterID, Revision: h.Revision, Time: h.CreatedAt}
		head.Role.Phase = f.response.phase
		_, err := f.entries()
		return err
	})
	return head, err
}

// withRole also replaces the revision, by the one for which the lag holds.
func (s *Source) withRole(ctx context.Context, head pair.Head) (pair.Head, error) {
	var form wire.Standby
	err := s.link.read(ctx, standbyPath, &form)
	st := form.Status()
	head.Revision = max(head.Revision, st.Revision)
	head.Role = pair.Role{Phase: st.Phase, SourceID: st.SourceID, WriterID: st.WriterID, Lag: st.Lag, Fork: st.Fork}
	return head, err
}

// Survey implements pair.Source. It describes the node that responds.
func (s *Source) Survey(ctx context.Context) (pair.Survey, error) {
	setup, err := s.Setup(ctx)
	if err != nil {
		return pair.Survey{}, err
	}
	var st kv.Status
	err = s.link.read(ctx, "/v1/status", &st)
	st.NeedsCertificate = st.NeedsCertificate || setup.NeedsCertificate // a proxy may ask for it
	traits := pair.TraitsOf(&st, setup.Closed())
	return pair.Survey{Traits: traits, Erased: st.ErasedRevision, Level: st.FeatureLevel}, err
}
