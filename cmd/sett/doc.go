// Command sett is the server, the client and the administration tool of Sett.
//
// A command parses its arguments, calls the package that does the work, and prints the result:
//   - serve and node call package node, and dev calls internal/cli/devcluster.
//   - The commands for a running cluster call package client. internal/cli/contexts chooses their cluster.
//   - The commands that read or write backup files call internal/cli/backups.
//   - lock and elect run their command through internal/cli/supervise.
//
// A command is in the file of its name, except for those in write.go (put, touch, append, incr, del), compact.go (pin,
// pins, unpin), membership.go (join, leave, remove, promote, demote, transfer-leader) and usage.go (quota). The
// subcommands of snapshot are in snapshot*.go, restore.go and rolling.go; snapshot.go also has backup and restore.
//
// The commands share main.go (start and exit), exit.go (exit codes and error lines), suggest.go (mistyped commands and
// flags), complete.go (shell completion), connect.go, profile.go, prefix.go and readflags.go (flags of client
// commands), output.go and progress.go (output), backupfiles.go (flags for backup files) and wholefile.go (writing
// files).
package main
