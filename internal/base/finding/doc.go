// Package finding derives the list of findings from facts. All its functions are pure.
//
// A node puts [OfNode], [OfBackups] and the findings of its standby into its status. [OfCluster] joins the lists of all
// members, and adds the findings that only a comparison shows. Nothing is stored or replicated, so a finding ends with
// its cause.
//
// A new finding needs a code, a row in the table of gravities, and a row in docs/reference/findings.md.
//
// Invariants:
//   - A code has one gravity.
//   - Only advice can be switched off, and only a grave finding changes an exit code.
//   - A text that not every caller may read is listed in [Redact].
package finding
