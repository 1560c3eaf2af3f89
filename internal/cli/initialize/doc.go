// Package initialize does the work of sett init: it asks a node to form the cluster until that node is ready, and
// stores a context. The nodes decide whether a cluster may be formed; see package cluster.
//
// Invariants:
//   - A token travels only over TLS to a server that has proved the cluster secret. The token that is derived from a
//     secret goes only to a server that has proved that very secret.
//   - A context with a token gets no endpoint from a server without that proof.
//   - The context of another cluster is never changed, and no token is ever revoked.
package initialize
