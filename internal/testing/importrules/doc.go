// Package importrules contains a test that checks all imports of the module: which packages of Sett each package may
// import, which packages may import a third-party library, and which parts of the standard library are forbidden.
//
// The tables are in rules_test.go. A new package needs a row in ours, and a new library a row in doors. A change of
// the rules needs an ADR with the reason. The test files of a package obey the same rules as the package, except for
// the listed exceptions.
package importrules
