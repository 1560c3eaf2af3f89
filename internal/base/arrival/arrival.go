// Package arrival tells the layers below a front end when a request arrived, so that the reads of a batch share one question to the leader.
package arrival

import (
	"context"
	"time"
)

type key struct{}

// Now returns a context for requests that have arrived completely by now.
func Now(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, time.Now()) }

// Before reports whether the request of ctx is known to have arrived before t.
func Before(ctx context.Context, t time.Time) bool {
	at, ok := ctx.Value(key{}).(time.Time)
	return ok && at.Before(t)
}
