// Package arrival tells the layers below a front end when a request arrived, so that the reads of a batch share one question to the leader.
package arrival

import (
	"context"
	"time"
)

type key struct{}

// Now returns a context for requests that have arrived completely by now.
func Now(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, time.Now()) }

// Time returns when the request of ctx had arrived. If that is unknown, it returns the present.
func Time(ctx context.Context) time.Time {
	if at, ok := ctx.Value(key{}).(time.Time); ok {
		return at
	}
	return time.Now()
}
