package gate

import (
	"context"

	"github.com/settkv/sett/kv"
)

// Restores describes the cluster's restores.
func (s Session) Restores(ctx context.Context) (kv.Restores, error) {
	return run(s.read, "", nil, func() (kv.Restores, error) { return s.c.replica.Restores(s.c.bound(ctx), &s.c.Trace) })
}

// RecordRolling replaces the record of a rolling restore.
func (s Session) RecordRolling(ctx context.Context, r kv.RollingRecord) error {
	return s.write("", r.Check(), func() error { return s.c.replica.RecordRolling(s.c.bound(ctx), r, &s.c.Trace) })
}
