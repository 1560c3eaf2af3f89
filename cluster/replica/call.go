package replica

import (
	"context"
	"time"

	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/internal/request"
)

// Call describes the request that an operation belongs to. It travels in the context. The zero value describes
// the node's own work.
type Call struct {
	// Author has the client's address as its name. The store records the name of the caller's token if there is one.
	Author request.Author
	// Hold admits the values of the response. Nil admits all.
	Hold *budget.Hold
	// Arrived, unless it is zero, is a time by which the request had arrived completely. It lets the reads of a batch
	// share one question to the leader.
	Arrived time.Time
}

type callKey struct{}

// WithCall returns a context for the operations of c.
func WithCall(ctx context.Context, c *Call) context.Context {
	return context.WithValue(ctx, callKey{}, c)
}

// CallOf returns the call of ctx, or the zero Call.
func CallOf(ctx context.Context) Call {
	if c, ok := ctx.Value(callKey{}).(*Call); ok {
		return *c
	}
	return Call{}
}

// arrivedBy returns Arrived, or the present if the arrival is unknown.
func (c Call) arrivedBy() time.Time {
	if c.Arrived.IsZero() {
		return time.Now()
	}
	return c.Arrived
}
