// Package backend is the contract between the gate and the store (docs/adr/0064-backend-contract.md). Package replica
// implements all of it, so a missing method fails to compile.
//
// A new operation is a method of Extensions. The other parts of Session and Store have names because another module
// may implement each of them; httpapi/foreign.go supplies the parts that such a module lacks.
//
// The package has no behaviour. Rules and limits belong to the gate, and permissions and retries to package replica.
package backend
