package daemon

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// heapShare is the part of a control group's memory that the Go runtime may use. The largest transactions keep half of
// 512 MiB alive, and the collector needs space beyond that. The limit binds only at such peaks: otherwise the heap stays at
// 1.5 times its live size, and the rest caches the tables.
const heapShare = 0.75

// LimitMemory sets the Go runtime's memory limit from the process's control group, unless GOMEMLIMIT is set. It follows
// changes of the group's limit until ctx ends.
func LimitMemory(ctx context.Context, log *slog.Logger) {
	if _, err := memlimit.FromCgroup(); err != nil && !errors.Is(err, memlimit.ErrNoLimit) {
		log.Debug("no memory limit is known", "error", err) // as on systems without control groups
		return
	}
	limit, err := memlimit.Set(memlimit.WithRatio(heapShare), memlimit.WithRefreshInterval(ctx, time.Minute))
	switch {
	case err != nil:
		log.Warn("could not set the memory limit of the Go runtime; set GOMEMLIMIT", "error", err)
	case limit < math.MaxInt64:
		log.Info("the Go runtime has a memory limit", "bytes", limit)
	}
}
