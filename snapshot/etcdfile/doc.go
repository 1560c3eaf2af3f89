// Package etcdfile writes snapshots in etcd's format: a bbolt database followed by its SHA-256. It also names the parts
// of that format for snapshot/restore/etcd, which reads it. A [Member] adds the other files of a data directory.
//
// etcd stores keys in the order of their revisions, so a [Builder] sorts them in a scratch file. It then writes the
// pages itself, in one sequence. The bbolt library would need the whole database as a plain file, and map it into
// memory.
//
// The database has the schema of etcd 3.5, without a version of the storage or of the cluster. etcd 3.6 and 3.7 upgrade
// that schema, while each version refuses a newer one.
//
// Invariant (nothing stays): the scratch file has no name, and is encrypted with a key that exists only in memory.
//
// # Users and roles
//
// The code in auth*.go converts between etcd's users and roles, and Sett's tokens and policies. A user is a token, and
// a role is a policy.
//
// Invariant (never more open): a conversion gives nobody a permission that they lacked. What the other side can't hold
// is left out and reported.
//
// The conversion does no I/O. etcd's Auth service, snapshots in etcd's format and imports call it.
package etcdfile
