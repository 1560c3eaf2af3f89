// Package results stores the results of commands with an idempotency key, so that a retried command gets the same result.
// An ordinary key has a record of its own. The numbered keys of one sequence share a record (docs/design/data.md). The package
// applies no command; fsm calls it before and after one, and writes its changes in the same commit as the command's.
//
// Invariant (pure apply): everything here is a function of state and log, however the log is split into commits.
package results
