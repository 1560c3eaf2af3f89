// Package format1 reads a data directory of format 1, the format of commit 7fe84ff. It exists for sett node upgrade only,
// and never changes the data.
//
// The small files of format 1 (node.json, cluster.json, raft/votes, state/CURRENT and the label) and the database of the
// Raft log have the same form as those of format 2. The content of the log entries and the data store differ:
//
//   - The data store is a managed Badger whose timestamps are the revisions. The key 'd'+key holds the record of a key,
//     'p'+key+number a piece of a big value, 'e'+revision+part the changes of a revision, and 'i'+hash the stored result of a
//     write with an idempotency key.
//   - The cluster's name, settings and clock are not in the data store. They follow from the label of the newest Raft
//     snapshot and the log entries after it.
//
// Format 1 has no encryption, tokens or quotas.
package format1
