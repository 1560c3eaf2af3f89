// Package standin runs a node in the place of a member of etcd: with its flags, ports, certificates and data directory.
// Package etcdflags translates the flags, and package takeover continues etcd's data.
package standin
