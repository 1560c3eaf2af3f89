// Package compat tests this version of Sett against earlier ones. It has only tests, and they run only with the long
// tests, or if the environment variable SETT_COMPAT is 1.
//
//   - The data directories, backups and backup targets of every release, which are in testdata, open whole.
//   - A cluster of the last release is upgraded node by node under load. With the feature level held, it can go back.
//   - The examples of the last release's manual run, and its packages for users keep their API. Each exception has a
//     step in the section "Before you upgrade" of the changelog.
//
// The tests build the last release, so they need git, tar and a clone that has its commit. SETT_COMPAT_BINARY names a
// binary that they use instead of building this version.
package compat
