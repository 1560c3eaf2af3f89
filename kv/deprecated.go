package kv

// Once is another name of Idempotency.
//
// Deprecated: Use Idempotency.
type Once = Idempotency

// Work is another name of Trace.
//
// Deprecated: Use Trace.
type Work = Trace

// Right is another name of Permission.
//
// Deprecated: Use Permission.
type Right = Permission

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
