// Package cli has what all commands share at the terminal: flags, suggestions, the wording of errors, and man pages.
// It also has the system's shell, for the command lines that flags take. It connects to no cluster.
//
// # Command lines
//
// These functions adapt cobra to the command lines that people type. They read the values of flags as the settings do,
// and suggest the right spelling of an unknown command or flag.
//
// Invariant: a suggestion is only printed. A command line with a mistake never runs.
//
// # Advice
//
// Errors, warnings and suggestions are worded for the user of the command line.
//
// A message of a node advises in terms of HTTP, and one of package client in terms of Go. [Line] names flags instead.
//
// Invariant: the fields of an error decide its wording.
//
// # Man pages
//
// [WriteManPages] converts the help of commands to pages in the format of man(7).
//
// Invariant: a page shows every character of the help as a shell needs it, so that examples can be copied.
package cli
