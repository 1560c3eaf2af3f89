// Package cluster manages membership: join and leave, the leader's reconciler, and the members' reports about each
// other. It starts a node's gossip (package gossip) and its formation (package formation), and connects them
// (parts.go). It proposes membership changes through the Consensus interface and never writes the Raft configuration
// itself.
//
// The folder has all that nodes do together. peer connects them, consensus is the door to hashicorp/raft, and replica
// executes every operation on any node. maintenance has the background jobs, and standby keeps a second
// cluster. They may use the state machine and the stores, and know nothing of clients' protocols or of settings.
//
// The parts of this package:
//
//   - The reconciler runs on the leader only. It adds new servers as nonvoters, promotes
//     them once they have caught up and their links work, updates changed addresses, and
//     replaces a server that lost its data. A pure function (plan.go) plans the steps,
//     and the reconciler makes one membership change at a time.
//   - One pure function admits or refuses a member that comes by gossip, join or member add (admission.go).
//     The founders' list is enrolled without it (listed.go). Tokens (token.go) and the files of etcd (origin.go)
//     keep a new node out of other clusters.
//   - Members reserve each other's addresses, so that an emptied node forms no cluster (reserve.go).
//   - Administration: add, remove, promote, demote and transfer. The quorum guard refuses
//     a change that would leave too few live voters. Requests are judged by the committed members (committed.go).
//   - An operator can name members before their nodes start (listed.go), and change
//     members by their numbers, as etcd's API does (roster.go).
//   - Calls between nodes (peerapi.go): JSON over HTTP on connections of package peer,
//     which refuses nodes of other clusters and calls that are meant for another server.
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
