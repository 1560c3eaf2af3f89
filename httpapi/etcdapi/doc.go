// Package etcdapi is the front end that speaks etcd's API, version 3: gRPC, the JSON gateway and the probes, on one port.
// It only translates. The gate authenticates, limits and audits each call, as it does for httpapi.
//
// A service implements etcd's generated server interface and is named in Server.register. Both protocols then reach it
// through Server.serve, which admits the call and converts the handler's error.
//
// The write buffer of gRPC stays small. With 256 KiB, lists gain 2 to 13 %, but each stalled connection keeps that
// buffer outside all limits.
//
// docs/etcd/api.md lists the differences from etcd. These are the reasons for the small ones:
//
//   - Limits are those of the HTTP API. etcd's own are 1.5 MiB for a request, 128 operations, and one learner.
//   - With a sort target but no order, etcd sorts only the first limit+1 keys.
//   - Equal keys come in ascending order, because every node must give the same result.
//   - ignore_value needs read, because its result depends on the stored key.
//   - etcd accepts a negative revision in a Range, but calls it compacted in a transaction.
//   - etcd guesses the meaning of an unknown compare, and reports an unknown lease in Lock as Unknown.
//   - A transaction without operations is linearizable, because its compares read keys.
//   - A serializable read waits, because a follower acknowledges a write before it has applied it.
//   - etcd drops a progress request while a watch is behind, and keeps a compacted watch until its client cancels it.
//   - An event of the compacted revision may have prev_kv, because recent events come from memory.
//   - A certificate without a user gets no lease, because it could attach no key.
//   - Proclaim needs the leader. etcd also lets a waiting candidate change its value.
//
// Bigger batches of events while most watchers are idle would give updates of pods less than 2 %.
package etcdapi
