// Package dev runs the local cluster of sett dev. It chooses loopback ports, starts a process of sett serve for each
// node, prints their progress, and stops them at a signal. It does not restart a node that ends.
// A rolling restore asks it over a Unix socket to restart a node with an empty data directory.
package dev
