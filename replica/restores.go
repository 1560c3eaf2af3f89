package replica

import (
	"cmp"
	"context"

	format "github.com/settkv/sett/internal/state/command"
	"github.com/settkv/sett/kv"
)

// Restores describes the cluster's restores. The read is linearizable.
func (s *Session) Restores(ctx context.Context, w *kv.Trace) (kv.Restores, error) {
	if err := s.prepare(ctx, has(kv.PermissionSnapshots), kv.ReadOptions{}, w); err != nil {
		return kv.Restores{}, err
	}
	return s.r.fsm.Restores(), nil
}

// RecordRolling replaces the record of a rolling restore, if r is its next version.
func (s *Session) RecordRolling(ctx context.Context, r kv.RollingRecord, w *kv.Trace) error {
	cmd, err := format.EncodeRolling(r)
	if err != nil {
		return notApplied(err)
	}
	allowed := func(s *Session) error { return cmp.Or(has(kv.PermissionSnapshots)(s), has(kv.PermissionMembers)(s)) }
	_, err = s.command(ctx, allowed, command{body: cmd}, idempotent, w)
	return err
}
