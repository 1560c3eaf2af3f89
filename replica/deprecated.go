package replica

import "github.com/settkv/sett/internal/base/pair"

// BackUpWith replaces the scheduled backups.
//
// Deprecated: Set Config.Backups.
func (r *Replica) BackUpWith(b Backups) { r.backups.Store(&b) }

// follower is the type in the released signature of FollowWith.
type follower interface{ pair.Follower }

// FollowWith replaces the follower of a standby.
//
// Deprecated: Set Config.NewFollower.
func (r *Replica) FollowWith(f follower) { r.follower.Store(new(pair.Follower(f))) }
