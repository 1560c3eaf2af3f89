// Package certs creates an authority and TLS certificates for tests, for sett cert.
//
// Invariant: an existing authority is kept, so that the certificates that it has signed stay valid.
package certs
