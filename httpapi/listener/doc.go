// Package listener accepts a node's client connections for any front end. It limits their number, does TLS with bounded
// handshakes, and bounds the memory that an HTTP/1 or HTTP/2 server takes for requests that are not admitted yet (docs/design/gate.md).
// It knows no handlers and writes no responses.
package listener
