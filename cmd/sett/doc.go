// Command sett is the server, the client and the administration tool of Sett.
//
// A command parses its arguments, calls the package that does the work, and prints the result. That is package client
// for most commands, package node for those of sett node, and a package under internal/cli for the others.
//
// A command is in the file of its name, except for those in write.go (put, touch, append, incr), compact.go (pin, pins,
// unpin), membership.go (members, leave, remove, promote, demote, transfer-leader), usage.go (quota) and auth.go
// (whoami). The subcommands of snapshot are in snapshot*.go and restore*.go; snapshot.go also has the short forms
// backup and restore. The commands lock and elect share holder.go and child.go.
//
// All commands share main.go (start), exit.go (exit codes), connect.go (client commands), flags.go (flags), infile.go
// (input), output.go, terminal.go and progress.go (output), and complete.go (shell completion).
package main
