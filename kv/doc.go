// Package kv defines the types that all other packages share: keys, values, revisions,
// operations, consistency levels, members and errors. Packages exchange these types and so
// don't need to import each other.
//
// It holds types and small pure functions on them. It does no I/O and starts no goroutine. It
// imports only the standard library and the packages in its folder: input parses values, and jobkey
// names the keys of queues. Types that only a server needs are in internal/request and internal/roster.
//
// Words: a revision is the store's logical clock; an index is a position in the Raft log; a
// server is a row of the Raft configuration, with a UUID as its id; a member is a server as
// people see it, with a name as its id.
package kv
