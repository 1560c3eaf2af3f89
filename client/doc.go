// Package client is the Go client of Sett. It reads and writes keys, ranges, transactions,
// bulk loads, watches and history, and administers the cluster, over the HTTP API of any node.
// Client.Update and Client.ViewFunc run a function as a transaction, as Badger does.
// A Bucket is a named map, and a Filter a named set that many processes can share.
//
// A Client has a fixed list of endpoints and does not discover others. It sends reads to each
// endpoint in turn, and requests for the leader to the leader once it is known. It tries
// endpoints that failed recently last. Errors are *kv.Error, decoded from the server's
// problem+json, so errors.Is works with the sentinels of package kv.
//
// The client retries these requests until the context or Config.Timeout ends:
//
//   - requests that never left this machine;
//   - requests that a server did not apply because it has no leader, is not ready or is
//     overloaded;
//   - reads, after any failure of the transport;
//   - writes whose response was lost, because they are idempotent. Writes of keys,
//     transactions, deletes of ranges and pins carry an idempotency key, so the cluster
//     applies them once. Changes of the cluster are idempotent without a key.
//
// After a lost response the client does not retry a bulk load or a Transfer to any member. If
// the time ends while the outcome of a write is unknown, the error has kv.OutcomeUnknown and
// names the idempotency key with which the caller can retry the write.
//
// Only a node's response counts as a success or as "not found". After a response of another
// server, the client goes on to the next endpoint. A write that got a 2xx from such a server has
// an unknown outcome.
//
// A Scanner and a Watcher are streams. They resume after a failure, but never at another cluster,
// and treat a connection that is idle for too long as lost. They hold no goroutine between calls.
//
// If net/http has sent a write twice by itself, as on a broken idle connection, a later rejection leaves the outcome
// unknown.
package client
