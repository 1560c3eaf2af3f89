package kv

import "context"

// Listing is a Scanner that can also count its range. Unlike those of other scanners, its values stay valid after Next.
type Listing interface {
	Scanner
	// Newest returns the store's revision when the listing began.
	Newest() Revision
	// Count returns the number of keys in the whole range. It must be called before Next has returned false.
	Count(ctx context.Context) (uint64, error)
}
