//go:build linux

package soak

import (
	"context"
	"iter"
	"os"
	"path/filepath"

	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/internal/testing/procs"
)

const (
	// minVoters is the size of the smallest cluster.
	minVoters = 3
	// A mode has minRounds rounds at its first turn, and twice as many at each later one, up to maxRounds.
	minRounds, maxRounds = 2, 32
)

// mode is a kind of cluster.
type mode struct {
	name   string
	voters int
	// tls encrypts the connections of clients, and those between nodes.
	tls bool
	// model replaces the mixed load by the traffic of etcd's robustness tests, which their model checks. The model
	// needs an empty store and must know every write, so such a cluster has one round.
	model bool
}

var modes = []mode{
	{name: "three", voters: 3},
	{name: "five-tls", voters: 5, tls: true},
	{name: "three-model", voters: 3, model: true},
	{name: "three-tls", voters: 3, tls: true},
	{name: "five", voters: 5},
	{name: "five-model", voters: 5, model: true},
}

func (m mode) String() string { return m.name }

func (m mode) quorum() int { return m.voters/2 + 1 }

// planClusters yields the mode and the number of rounds of each cluster, without an end. The first clusters are
// short-lived, so that a short run has all modes. Later ones live long enough for their data to age.
func planClusters(enabled []mode) iter.Seq2[mode, int] {
	return func(yield func(mode, int) bool) {
		for rounds := minRounds; ; rounds = min(2*rounds, maxRounds) {
			for _, m := range enabled {
				clusters, each := 1, rounds
				if m.model {
					clusters, each = rounds/2, 1
				}
				for range clusters {
					if !yield(m, each) {
						return
					}
				}
			}
		}
	}
}

// clusterSecret protects nothing: the nodes listen only on loopback.
const clusterSecret = "c29hayBzb2FrIHNvYWsgc29hayBzb2FrIHNvYWsgc28="

func (r *run) certFile(name string) string { return filepath.Join(r.dir, workDir, "certs", name) }

// makeCertificates makes a certificate for the nodes, and lets the clients trust it. Call it before the first request,
// because package blackbox reads the authority only once.
func (r *run) makeCertificates() (err error) {
	if _, err := procs.Run(context.Background(), r.binary, "cert", r.certFile("")); err != nil {
		return err
	}
	if r.trust, err = blackbox.Trust(r.certFile("ca.pem")); err != nil {
		return err
	}
	return os.Setenv("SETT_CACERT", r.certFile("ca.pem"))
}

// addModeFlags gives a node the flags that the current mode needs.
func (r *run) addModeFlags(n *node) {
	switch {
	case r.tls:
		n.UseTLS(r.certFile(""))
		n.AddFlags("--cluster-secret", clusterSecret)
	case r.model:
		n.AddFlags("--history-retention", "1h") // only the checker may compact
	}
}
