package settsource

import (
	"cmp"
	"context"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
)

// Head implements role.Source.
func (s *Source) Head(ctx context.Context) (head role.Head, err error) {
	err = s.link.each(ctx, role.Query{Part: role.PartHead}, func(f *files) error {
		h := f.Header()
		head = role.Head{ClusterID: h.ClusterID, Revision: h.Revision, Time: h.CreatedAt, Phase: f.response.phase}
		_, err := f.entries()
		return err
	})
	return head, err
}

// Survey implements role.Source. It describes the node that responds.
func (s *Source) Survey(ctx context.Context) (role.Survey, error) {
	setup, err := s.Setup(ctx)
	if err != nil {
		return role.Survey{}, err
	}
	var st kv.Status
	err = s.link.read(ctx, "/v1/status", &st)
	st.NeedsCertificate = st.NeedsCertificate || setup.NeedsCertificate // a proxy may ask for it
	traits := role.TraitsOf(&st, setup.Closed())
	return role.Survey{Traits: traits, Erased: st.ErasedRevision}, cmp.Or(err, feature.CheckCluster(st.FeatureLevel))
}
