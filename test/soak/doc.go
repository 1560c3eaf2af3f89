// Package soak runs real `sett` processes under random faults and a mixed load, and checks Sett's promises. It is the
// program behind `make soak`, and runs on Linux only.
//
// A run has one cluster after the other, of three or five nodes, with or without TLS. A cluster lives for some rounds.
// A round starts a load, injects up to four faults, at most two at a time, ends them, waits until
// the cluster is whole, and checks its content. The seed decides the faults, their victims and their order. The exact moments
// depend on the machine, so a repeated run may need several tries to fail again.
//
// A run fails if one of these rules is broken:
//   - Every acknowledged write is on every node, and no key changes without a write.
//   - No response is wrong. Package blackbox checks the reads of keys with one writer. Package histories checks that
//     contended keys and transactions are linearizable. A watch that resumes on other nodes shows each change once. A
//     retry with an idempotency key takes effect once.
//     Some of these clients, and a second watch that requests progress marks, use etcd's API. Most share one Go client,
//     which sends their calls in batches.
//   - A lock has one holder at a time, through any API and despite late requests. Each holder has a higher fence.
//   - etcd's robustness model accepts the history of its own traffic, which replaces the mixed load on some clusters.
//   - All calls of a burst succeed.
//   - No lease or key ends early, also if a node's wall clock jumps.
//   - An abandoned lease ends, and its keys are deleted in one revision.
//   - Acknowledged changes of users and roles are on every node.
//   - A complete snapshot in etcd's format has the keys of one revision, and every write that was acknowledged before it.
//   - A member keeps its id in etcd's API, and the role with which it was added. One that never starts costs no quorum.
//   - All nodes have the same keys and the same digest.
//   - Whenever a majority is free of faults, a majority serves a write and a linearizable read in time. Time in
//     which the whole machine stalled doesn't count, and time counts less while other programs overload it.
//   - A node ends by itself only if its own disk or memory has a fault. It is then started again, as a supervisor would.
//   - A node gives up its data only if a fault has destroyed that data.
//   - After the faults all nodes become ready voters again.
//
// The careless modes replace the load and the faults by an operator, who makes one mistake in each round. They check
// that a revision which status calls restorable restores exactly, and that closed data never opens. Beside all
// that, a source and its standby switch there and back under kills. They must behave as one store.
//
// At most one fault of a round may destroy data, and only that of one node. A fault counts only with evidence of its effect,
// such as dropped packets, lost sectors or a node's report of corruption.
//
// As root, a run has its own mount, network and process namespaces. Its mounts, loop devices, firewall rules and processes
// therefore end with it, and runs can't disturb each other. Faults that the machine can't inject are reported as skipped.
// A counter with bounds changes exactly once, and only if its sum is within the bounds.
// No job is lost, added twice, finished twice or by a worker that has lost it, or taken before its delay ends.
// A copy that a watch with initial=1 keeps equals the store after each round, also after a restore.
// The backup target is away in every third round. After each round, its newest chain has the cluster's keys.
// A node that stays ready during big-packets or one-way serves reads, and the cluster survives as many kills as it
// says may fail.
// In the careless modes, status calls the present restorable within 90 s, and an encrypted target gets no plain file.
// The link of a pair has a round trip of 80 ms. A run of 45 minutes or more needs 20 round trips, and a kill of each
// kind.
//
// No run covers a reverted disk whose writes no reachable node has.
package soak
