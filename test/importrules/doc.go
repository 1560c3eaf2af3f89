// Package importrules tests the imports of the product: they point to lower folders, the state machine has no I/O and
// no randomness, and the Go client links few libraries. It also writes the list of packages in the manual.
package importrules
