// Package advice words errors, warnings and suggestions for the user of the command line.
//
// A message of a node advises in terms of HTTP, and one of package client in terms of Go. [Line] names flags instead.
//
// Invariant: the fields of an error decide its wording. Only a message that has no hint, or that quotes a node's
// response, is searched for the fixed texts of released versions.
package advice
