// Command sett is the server, the client and the administration tool of Sett.
//
// A command parses its arguments, calls the package that does the work, and prints the result. serve and node call package
// node, dev calls internal/cli/devcluster, and the commands for a running cluster call package client. A file holds one command
// or a family: write.go (put, append, incr, del), compact.go (compact, pins), membership.go (join, leave, remove, promote,
// demote, transfer-leader), export.go (export, import), status.go (status, health) and usage.go (usage, quota).
//
// The commands share main.go (start and exit), exit.go (exit codes and error lines), suggest.go (mistyped commands and flags),
// complete.go (shell completion), connect.go, profile.go, prefix.go and readflags.go (flags of client commands), contextfile.go
// (named contexts), output.go and progress.go (output), backupfiles.go (reading backups) and wholefile.go (writing files).
package main
