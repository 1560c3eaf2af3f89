package etcdapi

import (
	"slices"
	"testing"

	"github.com/settkv/sett/kv"
)

func TestSerializableReadWaitsOnlyIfTheNodeHasNotCaughtUp(t *testing.T) {
	for staleErr, want := range map[error][]kv.Consistency{nil: {kv.Stale}, kv.ErrNotFound: {kv.Stale}, kv.ErrNotReady: {kv.Stale, kv.Linearizable}} {
		var tried []kv.Consistency
		got, _ := readAs(true, func(o kv.ReadOptions) ([]kv.Consistency, error) {
			tried = append(tried, o.Consistency)
			return tried, staleErr
		})
		if !slices.Equal(got, want) {
			t.Errorf("after the error %v, the reads are %v, want %v", staleErr, got, want)
		}
	}
}
