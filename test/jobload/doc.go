// Package jobload measures a work queue, and checks that it delivers each job exactly once. scripts/bench runs it
// against Sett, etcd and NATS, so that all three do the same work. The package knows no store.
package jobload
