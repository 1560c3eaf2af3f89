// Package clients contains the tests of the clients for Python and JavaScript, in client/python and client/js. They run
// the programs in testdata and the examples of docs/use/clients.md against real processes with TLS and tokens. So does
// a Go client that is generated from httpapi/openapi.yaml.
package clients
