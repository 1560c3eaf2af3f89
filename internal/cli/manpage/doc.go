// Package manpage converts the help of commands to pages in the format of man(7).
//
// Invariant: a page shows every character of the help as a shell needs it, so that examples can be copied.
package manpage
