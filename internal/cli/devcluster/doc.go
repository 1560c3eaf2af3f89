// Package devcluster runs the local cluster of sett dev. It chooses loopback ports, starts a process of sett serve for each
// node, prints their progress, and stops them at a signal. It does not restart a node that ends.
package devcluster
