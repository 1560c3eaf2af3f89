// Package blackbox tests a Sett cluster from outside. It writes over HTTP, records for
// each write whether it was acknowledged, not applied or of unknown outcome, and later checks
// the data of every node against these records.
//
// The fault tests with real processes (test/faulttest) and the container test
// (scripts/compose-smoke.sh, through scripts/smoke) use it. It imports no package of the server,
// so that a bug of the server can't affect the checks.
//
// All requests trust the authorities in the file SETT_CACERT and carry the token SETT_TOKEN, if these
// environment variables are set, as the commands of sett do. The file is read once, the token before
// each request. WithToken sets another token.
//
// A Ledger checks these rules:
//   - An acknowledged write exists, with its value and its revision, until a later write of the
//     same key.
//   - A write with the outcome "not-applied" has no effect.
//   - A write of unknown outcome has either its whole effect or none.
//   - No two acknowledged writes have the same revision, and the revisions of a key's writes
//     increase.
//   - The version of a key without deletes is the number of its puts.
//   - Linearizable reads during the load obey the same rules.
//   - Every failed write reports its outcome.
//
// Each key has one writer, which never has two requests in flight. Therefore the checks are exact
// without a search over histories.
package blackbox
