// Command sett is the server, the client and the administration tool of Sett.
//
// A command parses its arguments, checks them for likely mistakes, calls the package that does the work, and prints
// the result. On a terminal, some commands first show what they would change, and ask.
//
// Package client does the work of most commands. Package internal/transfer does that of restores and imports, package
// node that of sett node, and internal/standin that of the commands that replace etcd. The others use a package under
// internal/cli. The loops of lock, elect and queue work, which run another program, are in this package.
//
// A command is in the file of its name, except for those in write.go (put, touch, append, incr), compact.go (pin, pins,
// unpin), membership.go (members, leave, remove, promote, demote, transfer-leader), usage.go (quota) and auth.go
// (whoami). The subcommands of snapshot are in snapshot*.go and restore*.go; snapshot.go also has the short forms
// backup and restore. Other big commands have further files that begin with their name, such as queuework.go. The
// commands lock and elect share holder.go and child.go. Restores and imports share source.go and transfer*.go.
//
// All commands share main.go (start), exit.go (exit codes), connect.go (client commands), flags.go (flags), infile.go
// (input), output.go, terminal.go and progress.go (output), and complete.go (shell completion).
package main
