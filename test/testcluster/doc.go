// Package testcluster runs a cluster of Sett nodes inside one test process, over a network in which the test injects
// faults. Only that network and the timing of membership differ from production: the nodes have databases on disk, use Raft and HTTP
// over test/faultnet, and gossip over loopback.
package testcluster
