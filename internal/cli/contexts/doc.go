// Package contexts keeps the user's named contexts, and chooses the one that a command uses. A context is a [Profile]
// with a name: the endpoints of a cluster and the credentials for it. All contexts are in one JSON file. The package
// also reads the token and the certificates of a profile. It connects to no cluster.
//
// Three sources can name a cluster. From the strongest, they are the command line, the environment, and the file's
// current context.
//
// Invariants:
//   - Tokens stay with their cluster: a context is used only with its own endpoints, or some of them. Other endpoints
//     override a context from a weaker source, and conflict with one from an equally strong source.
//   - A command that gives endpoints and names no context works even if the file is unreadable.
//   - No change is lost: [Update] holds a lock, replaces the file atomically, and rejects a file with unknown fields.
//   - Only the user can read the file that Update writes.
package contexts
