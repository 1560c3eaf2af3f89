// Package health has the table of findings, and derives their list from facts. All its functions are pure.
//
// A node puts [OfNode], [OfBackups] and the findings of its standby into its status. [OfCluster] joins the lists of all
// members, and adds the findings that only a comparison shows. Nothing is stored or replicated, so a finding ends with
// its cause.
//
// A subsystem names a [Row] or a [Check] of the table, and gives its arguments. No code reads the resulting sentences.
// A new row may need a code with a gravity. Afterwards, run go test ./internal/health -run TestManual -update.
//
// Invariants:
//   - A code has one gravity.
//   - Advice changes no exit code. Only advice and BackupWeakened can be switched off.
//   - A text that not every caller may read is listed in [Redact].
package health
