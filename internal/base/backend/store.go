package backend

import (
	"context"

	"github.com/settkv/sett/kv"
)

// Store describes this node and its cluster. Its methods need no caller, and are safe for concurrent use.
type Store interface {
	ReleasedStore
	Collector
	Authenticator
	Clustered
	Leveled
	Paired
}

// Collector asks all members for their status. A result has either a Quorum or a Reason; the zero value means that the
// store can't ask.
type Collector interface {
	Health(ctx context.Context) kv.ClusterHealth
}

// QuorumChecker checks that the cluster can commit. It bounds its own cost, because its callers need no token. A store
// without it is judged by its readiness.
type QuorumChecker interface{ QuorumCheck() kv.Check }

// Authenticator lets users log in.
type Authenticator interface {
	// Login exchanges a password for a token. from is the client's address.
	Login(ctx context.Context, from, name, password string) (token string, err error)
	// AuthStatus reports whether requests need a token, and the revision of the kv.AccessState.
	AuthStatus(ctx context.Context) (enabled bool, revision uint64, err error)
}

// Clustered tells the id of the cluster, or "" if none is known.
type Clustered interface{ ClusterID() string }

// Leveled tells the feature level of the cluster, or 0 if none is known.
type Leveled interface{ FeatureLevel() uint64 }

// Paired tells the role of the cluster in a pair of a source and a standby. Every response asks, so it takes no lock.
type Paired interface{ StandbyPhase() kv.StandbyPhase }

// Successor tells the ids of the clusters whose writes this one has taken over, while it watches them. It is optional,
// and takes no lock either.
type Successor interface{ OldSites() []string }
