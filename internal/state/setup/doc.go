// Package setup gives a cluster the tokens, users, policies, quotas and settings of another one. A restore, online or
// offline, the takeover of etcd and the import from etcd all use it (ADR 0053).
//
// It makes only ordinary requests of an administrator, so the cluster checks the caller's permissions for each of them.
// Each can be repeated. It never deletes a token or a policy, and never opens a closed cluster.
// The exception is Mirror, which plans one command for a standby that follows deletions too.
//
// Invariant (closed before readable): the caller applies its Plan before clients can read the keys.
package setup
