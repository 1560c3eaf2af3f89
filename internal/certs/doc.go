// Package certs makes and checks the certificates between clients and nodes. It opens no connection.
//
// # The CA of a secret
//
// An [Issuer] derives the certificate authority for clients from a cluster secret, and makes the certificates
// of a node with it (docs/design/gate.md).
//
// A secret always gives the same authority, so nodes store nothing and agree on nothing, and the authority outlasts the
// loss of all disks. It is independent of the authority between nodes, in package peer. Its keys are ECDSA P-256,
// because browsers accept no Ed25519.
//
// With several secrets, the first one's authority signs the node's certificate, and each other authority signs the
// one before. The node sends all these certificates, so a client that trusts any of the authorities finds a chain.
//
// # Files for tests
//
// [Make] creates an authority and TLS certificates for tests, for sett cert.
//
// Invariant: an existing authority is kept, so that the certificates that it has signed stay valid.
//
// # A standby
//
// [SourceConfig] configures TLS for the connections of a standby to its source.
package certs
