// Package cmdline adapts cobra to the command lines that people type. It reads the values of flags as the settings do,
// and explains an unknown command or flag: it may be misspelled, or belong to etcdctl, Consul, Vault or redis-cli.
//
// Invariant: a suggestion is only printed. A command line with a mistake never runs.
package cmdline
