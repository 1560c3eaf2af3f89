package gate

import (
	"context"
	"time"

	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

// Store describes this node and its cluster. Its methods are those of replica.Replica that need no caller. A node adds
// its own checks to Ready, and a node without data has only the methods for the probes.
type Store interface {
	Absent() error
	Live() error
	Ready() []kv.Check
	Status() kv.Status
	StorageStats() kv.StorageStats
	Revision() kv.Revision

	ClusterID() string
	Cluster(ctx context.Context) kv.ClusterInfo
	Health(ctx context.Context) kv.ClusterHealth
	Leader() (l roster.LeaderInfo, ok bool)
	AwaitLeader(ctx context.Context) (roster.LeaderInfo, error)
	Settings() kv.ClusterSettings
	FeatureLevel() uint64
	StandbyPhase() kv.StandbyPhase
	Now(ctx context.Context) (time.Time, error)

	Login(ctx context.Context, from, name, password string) (token string, err error)
	AuthStatus(ctx context.Context) (enabled bool, revision uint64, err error)
}
