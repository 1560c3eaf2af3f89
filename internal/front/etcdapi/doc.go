// Package etcdapi is the front end that speaks etcd's API, version 3: gRPC, the JSON gateway and the probes, on one port.
// It only translates. The gate authenticates, limits and audits each call, as it does for httpapi.
//
// A service implements etcd's generated server interface and is named in Server.register. Both protocols then reach it
// through Server.serve, which admits the call and converts the handler's error.
package etcdapi
