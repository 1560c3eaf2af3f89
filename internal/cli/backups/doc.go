// Package backups saves backups from a running cluster: one, or one of each node in turn. Package transfer reads them.
package backups
