// Package cluster manages membership: gossip, the formation of a new cluster, join and
// leave, and the leader's reconciler. It proposes membership changes through the
// Consensus interface and never writes the Raft configuration itself.
//
// Its parts:
//
//   - Gossip (hashicorp/memberlist) reports which nodes are alive, and their addresses.
//     Invariant (gossip informs): gossip never adds, removes or promotes a server.
//   - An address in Config.Join may be that of any port of a node (locate.go).
//   - Formation runs once in a cluster's life. formation.go is a pure state machine;
//     bootstrapper.go sends its messages. Invariant (one formation): two halves of a cluster
//     never form two clusters.
//   - Members reserve the address of a server that would form a cluster alone (reserve.go),
//     and a token keeps a new node out of other clusters (token.go).
//   - The reconciler runs on the leader only. It adds new servers as nonvoters, promotes
//     them once they have caught up and stayed caught up, updates changed addresses, and
//     replaces a server that lost its data. A pure function (plan.go) plans the steps,
//     and the reconciler makes one membership change at a time.
//   - One pure function admits or refuses a member that comes by gossip, join or member add (admission.go).
//     The founders' list is enrolled without it (listed.go).
//     The files of etcd that a node takes over
//     decide with whom it forms a cluster (origin.go).
//   - Administration: add, remove, promote, demote and transfer. The quorum guard refuses
//     a change that would leave too few live voters. Requests are judged by the committed members (committed.go).
//   - An operator can name members before their nodes start (listed.go), and change
//     members by their numbers, as etcd's API does (roster.go).
//   - Calls between nodes (peerapi.go): JSON over HTTP on connections of package peer,
//     which refuses nodes of other clusters and calls that are meant for another server.
//   - The file cluster.json in the data directory holds the cluster id, the formation
//     promise and the mark of a removed node.
//
// The package keeps no replicated state (Directory does), runs no Raft (Consensus does)
// and serves no clients (httpapi does). Package node connects them.
//
// The package is internal to Sett and not meant as an API: programs use package client or node.
//
// Words: a server is a row of the Raft configuration; its id is a UUID made with its data
// directory. A member is a server as people see it, under its name. A sighting is a node as
// gossip sees it. A founder is a server of the first configuration.
package cluster
