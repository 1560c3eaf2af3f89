// Command sett is the server, the client and the administration tool of Sett.
//
// A command parses its arguments, checks them for likely mistakes, calls the package that does the work, and prints
// the result. On a terminal, some commands first show what they would change, and ask.
//
// Package client does the work of most commands, snapshot/restore that of restores and imports, and node that of sett
// node. The packages in this folder do the rest, and most are named after their command. standin replaces the program
// etcd, and cli has what all commands share at the terminal. The folder may use every other one, and none uses it.
//
// A command is in the file of its name, except for those in write.go (put, touch, append, incr), compact.go (pin, pins,
// unpin), membership.go (members, leave, remove, promote, demote, transfer-leader), usage.go (quota) and auth.go
// (whoami). The subcommands of snapshot are in snapshot*.go and restore*.go; snapshot.go also has the short forms
// backup and restore. Other big commands have further files that begin with their name, such as queuework.go. The
// commands lock and elect share holder.go and child.go. Restores and imports share source.go and transfer*.go.
//
// All commands share main.go (start), exit.go (exit codes), connect.go (client commands), flags.go (flags), infile.go
// (input), output.go, terminal.go and progress.go (output), help*.go (help), and complete.go (shell completion).
package main
