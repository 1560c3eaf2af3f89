// Package etcdauth converts between etcd's users and roles, and Sett's tokens and policies. A user is a token, and a role
// is a policy.
//
// Invariant (never more open): a conversion gives nobody a permission that they lacked. What the other side can't hold is
// left out and reported.
//
// The package does no I/O. etcd's Auth service, snapshots in etcd's format and imports call it.
package etcdauth
