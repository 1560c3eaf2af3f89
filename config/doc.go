// Package config defines a node's settings in one table. From the table it makes the
// command-line flags, environment variables, YAML keys, defaults and validation, the output
// of `sett serve --print-config`, and docs/reference/configuration.md.
//
// A setting has the same name in three places. raft-addr is --raft-addr on the command line,
// SETT_RAFT_ADDR in the environment and raft-addr in the file. badger.value_threshold is
// --badger-value-threshold, SETT_BADGER_VALUE_THRESHOLD and badger: {value_threshold: …}. A
// flag overrides the environment, which overrides the file, which overrides the default.
// SETT_DEFAULT_RAFT_ADDR replaces the default.
// Load checks overridden values too: an unknown name or an invalid value anywhere is an error
// that names the setting and its source.
//
// The package validates a configuration, but it opens no socket and no database. Package
// node translates a Config into the configurations of the other packages.
// Below it, yamlfile reads the YAML of a configuration, also for the flags of etcd.
package config
