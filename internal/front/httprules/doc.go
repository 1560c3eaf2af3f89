// Package httprules reads the parts of a request that mean the same on Sett's HTTP port and on etcd's: the client's
// address behind proxies, its token, the host that it asks for, and the site on whose behalf a browser sends it.
//
// Invariants:
//
//   - one copy: no front end reads these headers itself, so a setting protects both ports alike.
//   - only proxies name clients: a header counts only if a trusted proxy has sent it, and its list of addresses is
//     read from right to left.
package httprules
