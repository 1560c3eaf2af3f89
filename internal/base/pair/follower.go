package pair

import (
	"context"

	"github.com/settkv/sett/kv"
)

// Follower is a node's part in a standby. All methods but State are called only on the leader.
type Follower interface {
	State() kv.StandbyState
	Status() kv.StandbyStatus
	Follow(ctx context.Context, src kv.StandbySource) error
	Switch(ctx context.Context, s kv.Switch) error
}
