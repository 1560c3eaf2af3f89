// Package author tells the layers below the gate on whose behalf they write.
package author

import (
	"context"

	"github.com/settkv/sett/kv"
)

// Author is the maker of a revision. The zero value is the cluster itself.
type Author struct {
	Name  string
	Cause kv.Cause
}

type key struct{}

// With returns a context for the writes of a. The gate gives the client's address as the name.
func With(ctx context.Context, a *Author) context.Context { return context.WithValue(ctx, key{}, a) }

// Of returns the author of the writes of ctx.
func Of(ctx context.Context) Author {
	if a, ok := ctx.Value(key{}).(*Author); ok {
		return *a
	}
	return Author{}
}
