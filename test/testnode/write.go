package testnode

import (
	"context"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/kv"
)

// WriteFunc is a replica.Write that can't be staged.
type WriteFunc func(ctx context.Context) (kv.TxnResult, error)

// Stage implements replica.Write.
func (WriteFunc) Stage() replica.Staged { return nil }

// Result implements replica.Write.
func (f WriteFunc) Result(ctx context.Context) (kv.TxnResult, error) { return f(ctx) }
