// Package advice words errors, warnings and suggestions for the user of the command line.
//
// A message of a node advises in terms of HTTP, and one of package client in terms of Go. [Line] names flags instead.
//
// Invariant: the fields of an error decide its wording. Only a message without a hint is searched, for the fixed texts
// of released versions.
package advice
