// Package status asks all endpoints of a cluster, and combines their responses. It does the work of sett status,
// members, health --cluster and scale, and finds the addresses of particular members.
//
// Nodes may disagree, belong to different clusters, or advertise addresses that this machine can't reach. So a [View]
// keeps every response, and takes the list of members from the most reliable one.
//
// Invariants:
//   - A response describes a member only if it has that member's id and does not come from another cluster.
//   - A [Scaler] removes no voter until a majority of the nodes that stay are ready voters.
package status
