package kv

type (
	// Deprecated: Use Idempotency.
	Once = Idempotency
	// Deprecated: Use Trace.
	Work = Trace
	// Deprecated: Use Permission.
	Right = Permission
)

// Deprecated: Use the constants of the same names that begin with Permission.
const (
	RightRead, RightWrite, RightDelete, RightWatch      = PermissionRead, PermissionWrite, PermissionDelete, PermissionWatch
	RightMembers, RightSnapshots, RightAuth, RightDebug = PermissionMembers, PermissionSnapshots, PermissionAuth, PermissionDebug
)

// Decided is FromStateMachine.
//
// Deprecated: Use FromStateMachine.
func (c Code) Decided() bool { return c.FromStateMachine() }
