// Package authority derives the certificate authority for clients from a cluster secret, and makes the certificates
// of a node with it (ADR 0072).
//
// A secret always gives the same authority, so nodes store nothing and agree on nothing, and the authority outlasts the
// loss of all disks. It is independent of the authority between nodes, in package peer. Its keys are ECDSA P-256,
// because browsers accept no Ed25519.
//
// With several secrets, the first one's authority signs the node's certificate, and each other authority signs the
// one before. The node sends all these certificates, so a client that trusts any of the authorities finds a chain.
package authority
