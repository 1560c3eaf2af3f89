// Command sett is the server, the client and the administration tool of Sett.
//
// A command parses its arguments, calls the package that does the work, and prints the result. That is package client
// for most commands, package node for those of sett node, and a package under internal/cli for the others.
//
// A command is in the file of its name, except for those in write.go (put, touch, append, incr, del), compact.go (pin,
// pins, unpin), membership.go (members, join, leave, remove, promote, demote, transfer-leader), usage.go (quota),
// auth.go (whoami) and lock.go (elect). The subcommands of snapshot are in snapshot*.go and restore.go; snapshot.go
// also has backup and restore.
//
// The commands share main.go (start), exit.go (exit codes), connect.go (client commands), flags.go (flags), infile.go
// (input), output.go (output) and complete.go (shell completion).
package main
