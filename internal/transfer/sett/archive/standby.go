package archive

import (
	"context"
	"slices"
	"time"
)

// WasStandby reports whether a standby has saved the last file before the cluster time at, or the first journal from
// then on. It ignores a file that it can't read, because the plan reports those that it needs.
func (a *Archive) WasStandby(ctx context.Context, at time.Time) bool {
	notBefore := func(files []File) int {
		i, _ := slices.BinarySearchFunc(files, at, func(f File, at time.Time) int { return f.Time.Compare(at) })
		return i
	}
	i, k := notBefore(a.journals), notBefore(a.fulls)
	near := slices.Clone(a.journals[max(0, i-1):min(i+1, len(a.journals))])
	if k > 0 && (i == 0 || a.fulls[k-1].Time.After(a.journals[i-1].Time)) {
		near = append(near, a.fulls[k-1])
	}
	return slices.ContainsFunc(near, func(f File) bool {
		_, m, err := a.head(ctx, f)
		return err == nil && m.Standby
	})
}
