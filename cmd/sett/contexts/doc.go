// Package contexts keeps the user's named contexts, and chooses the one that a command uses. A context is a [Profile]
// with a name: the endpoints of a cluster and the credentials for it. All contexts are in one JSON file. The package
// also reads the token and the certificates of a profile. Only [InitTarget] sends a token.
//
// Three sources can name a cluster. From the strongest, they are the command line, the environment, and the file's
// current context.
//
// Invariants:
//   - Tokens stay with their cluster: a context is used only with its own endpoints, and with nodes that its CA
//     verifies and that have its cluster's fingerprint. One CA may serve many clusters. Other endpoints override a
//     context from a weaker source, and conflict with one from an equally strong source.
//   - While sett dev runs, the current context alone chooses no other cluster: see [BesideDev].
//   - A command that gives endpoints and names no context works even if the file is unreadable.
//   - No change is lost: [Update] holds a lock, replaces the file atomically, and rejects a file with unknown fields.
//   - Only the user can read the file that Update writes.
//
// # The first context
//
// [InitTarget] does the work of sett init: it asks a node to form the cluster until that node is ready, and
// stores a context. The nodes decide whether a cluster may be formed; see package formation.
//
// Invariants:
//   - A token travels only over TLS to a server that has proved the cluster secret. The token that is derived from a
//     secret goes only to a server that has proved that very secret.
//   - A context with a token gets no endpoint from a server without that proof.
//   - The context of another cluster is never changed, and a token is revoked only on request.
package contexts
