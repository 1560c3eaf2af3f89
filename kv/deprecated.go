package kv

// Other names of the permissions.
//
// Deprecated: Use the constants that begin with Permission.
const (
	RightRead      = PermissionRead
	RightWrite     = PermissionWrite
	RightDelete    = PermissionDelete
	RightWatch     = PermissionWatch
	RightMembers   = PermissionMembers
	RightSnapshots = PermissionSnapshots
	RightAuth      = PermissionAuth
	RightDebug     = PermissionDebug
)

// Decided is FromStateMachine.
//
// Deprecated: Use FromStateMachine.
func (c Code) Decided() bool { return c.FromStateMachine() }
