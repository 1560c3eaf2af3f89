package kv

import "time"

// Identity describes a caller as the cluster sees it.
type Identity struct {
	// Name is the name of the caller's token, or "" while requests need none.
	Name string
	// Policy has the permissions of the token. It has no meaning without a Name.
	Policy Policy
	// ExpiresAt is the end of the token in cluster time; zero means never.
	ExpiresAt time.Time
}
