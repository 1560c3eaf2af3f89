// Package compat tests this version of Sett against earlier ones, which it builds from the git history. It has only tests,
// and they run only with the long tests, or if the environment variable SETT_COMPAT is 1.
//
//   - Everything that a program could use at the released commits de6367c, f5198f8, bd98a935 and 728cba29 still exists:
//     the exported Go API, commands, flags, settings, exit codes, routes, fields and metrics.
//   - Each difference from the last release has a listed reason: in the results of the calls in testdata/calls, and in
//     the names that the server's packages export.
//   - A cluster of each release is upgraded node by node under load, and its backups can be restored. From de6367c,
//     leases and nested transactions are rejected until the last node is upgraded. From f5198f8, they work throughout.
//     From both, users, ranges of keys and member calls are rejected until then, and survive restarts afterwards.
//     From bd98a935, they work throughout, and both versions write to one backup target.
//     From 728cba29, both also share work queues, and each is a standby of the other.
//   - The data directories, backups and backup targets in testdata open.
//   - sett node upgrade converts a data directory of commit 7fe84ff.
//
// The tests need git, tar and a clone with the whole history. SETT_COMPAT_BINARY names a binary that they use instead of
// building this version.
package compat
