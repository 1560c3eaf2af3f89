// Package watch delivers the state machine's events to watchers (docs/design/data.md). It holds no replicated state.
//
// A Hub keeps the newest revisions in memory and wakes the watchers that a change concerns. A Watcher that falls behind
// reads older revisions from a History, so Apply never waits for a watcher.
package watch
