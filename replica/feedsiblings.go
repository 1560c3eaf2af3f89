package replica

import (
	"context"

	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/base/pair"
)

// Introduce implements pair.Feed. After a failure the result lacks s, and the standby asks again.
func (f *feed) Introduce(ctx context.Context, s pair.Sibling) []pair.Sibling {
	store := f.session.r.StandbyStore()
	record, _, _ := store.Record()
	if next := record; f.session.r.FeatureLevel() >= feature.Watches && next.Enroll(s) {
		if stored, err := store.Change(ctx, next); err == nil {
			record = stored
		}
	}
	return record.FamilyFor(s.ID)
}
