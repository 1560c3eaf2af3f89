package replica

import (
	"context"

	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/internal/state/codec"
	format "github.com/settkv/sett/internal/state/command"
)

func (s standbyStore) AddResults(ctx context.Context, version uint64, some []pair.Result) error {
	var e codec.Encoder
	for _, r := range some {
		e.Bytes(r)
	}
	return s.execute(ctx, format.StandbyResults, version, e.Buf)
}
