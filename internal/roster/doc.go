// Package roster describes the servers and members of a cluster, as Raft, the state machine and etcd's API list them.
// It has only types and pure functions. Package cluster changes the members.
package roster
