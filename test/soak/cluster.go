//go:build linux

package soak

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/procs"
)

// patience bounds every wait for which Sett promises no time, such as the rebuild of a node.
const patience = 90 * time.Second

// trailingLogs is the number of entries that most nodes keep behind a snapshot.
const trailingLogs = 8

// busySettings make snapshots, truncations of the log, merges of tables and replacements of servers frequent with little data.
var busySettings = strings.Fields(`--snapshot-interval 1s --snapshot-threshold 24 --history-retention 5s --undo-window 8s
	--replace-after 1s --badger-value-log-file-size 4MiB --badger-num-level0-tables 2 --badger-value-log-gc-interval-in-seconds 2`)

// addNodes makes the voters and the spare node of a new cluster, all of them held. Their logs start empty.
func (r *run) addNodes() error {
	var all []*node
	var processes []*procs.Node
	for i := range r.voters + 1 {
		n, err := r.newNode(i)
		if err != nil {
			return err
		}
		all, processes = append(all, n), append(processes, n.Node)
	}
	for _, n := range all {
		n.AddFlags("--join", procs.Join(processes[:r.voters]))
		n.AddFlags(r.nodeFlags...)
	}
	r.nodes, r.spare = all[:r.voters:r.voters], all[r.voters]
	return nil
}

// openNode makes a held node without flags, whose data directory is in dir.
func (r *run) openNode(id, dir string) (*node, error) {
	p, err := procs.NewNode(r.binary, id, dir)
	if err != nil {
		return nil, err
	}
	n := &node{Node: p, holds: 1, modeled: r.model, clockFile: p.Dir + ".clock"}
	n.Log, n.Env = filepath.Join(r.dir, n.ID+".log"), []string{"GOMEMLIMIT=200MiB", clockVariable + "=" + n.clockFile}
	if n.log, err = os.OpenFile(n.Log, os.O_CREATE|os.O_TRUNC|os.O_APPEND|os.O_RDWR, 0o600); err != nil {
		return nil, err
	}
	return n, n.shiftClock(0)
}

// newNode makes node number i of the cluster. The spare node follows the voters.
func (r *run) newNode(i int) (*node, error) {
	n, err := r.openNode(fmt.Sprint("n", i+1), filepath.Join(r.dir, workDir))
	if err != nil {
		return nil, err
	}
	if r.isolated {
		n.GID = 60001 + i
	}
	if i < min(r.voters, len(r.disks)) {
		n.disk, n.Dir = r.disks[i], filepath.Join(r.disks[i].Dir, n.ID)
	}
	// Followers of the last voter mostly catch up from its log. The other voters have to send snapshots.
	trailing := trailingLogs
	if i == r.voters-1 {
		trailing = 256
	}
	n.AddFlags("--trailing-logs", strconv.Itoa(trailing))
	n.AddFlags(busySettings...)
	r.addModeFlags(n)
	if !r.keysOnly {
		n.AddFlags("--etcd-addr", n.EtcdAddr)
	}
	if !r.keysOnly && !r.careless {
		n.AddFlags("--backup-target", r.backupTarget(), "--backup-interval", "1m", "--backup-keep", "2", "--backup-changes-interval", "1s")
	}
	if i < r.voters {
		n.AddFlags("--bootstrap-expect", strconv.Itoa(r.voters))
	}
	return n, nil
}

// everyNode returns the voters and the spare node.
func (r *run) everyNode() []*node {
	if r.spare == nil { // before the first cluster
		return r.nodes
	}
	return append(slices.Clone(r.nodes), r.spare)
}

// healthy returns the voters without an active fault.
func (r *run) healthy() []*node {
	return slices.DeleteFunc(slices.Clone(r.nodes), func(n *node) bool { return n.faults > 0 })
}

func urls(nodes []*node) (all []string) {
	for _, n := range nodes {
		all = append(all, n.URL)
	}
	return all
}

func names(nodes []*node) string {
	var all []string
	for _, n := range nodes {
		all = append(all, n.ID)
	}
	return strings.Join(all, "+")
}

const ndjson = "application/x-ndjson"

// call sends a request and returns the body of a response with a status of 2xx. A body and a listing are in NDJSON, unless the
// route has another format. It waits at most 20 s.
func call(ctx context.Context, method, url string, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	var header []string
	if path, _, _ := strings.Cut(url, "?"); strings.HasSuffix(path, "/v1/kv") {
		header = []string{"Content-Type", ndjson, "Accept", ndjson}
	}
	return blackbox.Call(ctx, method, url, string(body), header...)
}

// await retries check until it returns nil, for as long as patience allows.
func (r *run) await(ctx context.Context, what string, check func(context.Context) error) error {
	ctx, cancel := r.clock.within(ctx, patience)
	defer cancel()
	return retry(ctx, what, check)
}

// retry is blackbox.Await, but it reports the last error that the end of ctx has not caused.
func retry(ctx context.Context, what string, check func(context.Context) error) error {
	var last error
	return blackbox.Await(ctx, what, func(ctx context.Context) error {
		if err := check(ctx); err == nil || last == nil || ctx.Err() == nil {
			last = err
		}
		return last
	})
}

// insist retries a request through the voters in turn until it succeeds.
func (r *run) insist(ctx context.Context, method, path string, body []byte) (response []byte, err error) {
	try := 0
	err = r.await(ctx, method+" "+path, func(ctx context.Context) (err error) {
		try++
		response, err = call(ctx, method, r.nodes[try%r.voters].URL+path, body)
		return err
	})
	return response, err
}

// majorityServes checks that a quorum of the healthy nodes serves a write and a linearizable read in time. It checks nothing
// if too few nodes are healthy.
func (r *run) majorityServes(ctx context.Context) error {
	healthy := r.healthy()
	if len(healthy)-r.doubtful < r.quorum() {
		return nil
	}
	start := r.clock.read().ran
	ctx, cancel := r.clock.within(ctx, r.serveWithin)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	results := make(chan error, len(healthy))
	for _, n := range healthy {
		wg.Go(func() { results <- retry(ctx, n.ID, n.serves) })
	}
	var errs []error
	served := 0
	for range healthy {
		if err := <-results; err != nil {
			errs = append(errs, err)
		} else if served++; served == r.quorum() {
			took := r.clock.read().ran - start
			if took > r.serveWithin/2 {
				r.say("    the majority served only after %v", took.Round(100*time.Millisecond))
			}
			r.tally.longestOutage = max(r.tally.longestOutage, took)
			return nil
		}
	}
	return fmt.Errorf("the healthy majority %s did not serve within %v:\n%w", names(healthy), r.serveWithin, errors.Join(errs...))
}

// serves writes a key through the node and reads it.
func (n *node) serves(ctx context.Context) error {
	url := n.URL + "/v1/kv/" + loosePrefix + n.ID + "?timeout=1s"
	method, body := http.MethodPut, []byte("probe")
	if n.modeled { // a write that goes through the log, but makes no revision
		method, url, body = http.MethodDelete, n.URL+"/v1/kv?timeout=1s&prefix="+loosePrefix, nil
	}
	_, err := call(ctx, method, url, body)
	if err == nil {
		// A listing succeeds even if a restore has just removed the key.
		_, err = call(ctx, http.MethodGet, n.URL+"/v1/kv?timeout=1s&prefix="+loosePrefix+n.ID, nil)
	}
	return err
}

func (n *node) ready(ctx context.Context) error { return blackbox.Ready(ctx, n.URL) }

// awaitWhole undoes changes of membership, and waits until the cluster consists of its voters and all of them are ready. It then
// checks that only nodes with destroyed data have become new servers. It returns the nodes with the leader first.
func (r *run) awaitWhole(ctx context.Context) ([]*node, error) {
	var view blackbox.Cluster
	err := r.await(ctx, "all nodes to be ready voters", func(ctx context.Context) (err error) {
		var errs []error
		for _, n := range r.nodes { // a single node may not know of the last change yet
			if view, err = blackbox.FetchCluster(ctx, []string{n.URL}); err == nil {
				err = r.checkWhole(ctx, view)
			}
			errs = append(errs, err)
		}
		return cmp.Or(errs...)
	})
	if err != nil {
		return nil, err
	}
	for _, n := range r.nodes {
		now := memberOf(view, n).ServerID
		if n.serverID != "" && n.serverID != now && !n.destroyed {
			return nil, fmt.Errorf("%s gave up its data and became a new server, though no fault had destroyed its data", n.ID)
		}
		if n.serverID != now {
			n.serverID, n.memberID = now, 0
		}
		lost, _ := filepath.Glob(filepath.Join(n.Dir, "lost-*")) // the pattern is valid
		for _, dir := range lost {
			if err := os.RemoveAll(dir); err != nil {
				return nil, err
			}
		}
	}
	if !r.keysOnly && !r.careless { // the client of etcd's API has no token
		if err := r.insistViaEtcd(ctx, "the voters to have their ids", r.checkMemberIDs); err != nil {
			return nil, err
		}
	}
	first := max(0, slices.IndexFunc(r.nodes, func(n *node) bool { return n.ID == view.Leader }))
	return slices.Concat(r.nodes[first:], r.nodes[:first]), nil
}

func (r *run) checkWhole(ctx context.Context, view blackbox.Cluster) error {
	if memberOf(view, r.spare).ID != "" {
		return errors.Join(errors.New("the spare node is a member"), r.changeMember(ctx, http.MethodDelete, r.spare.ID))
	}
	for _, n := range r.nodes {
		if err := n.ready(ctx); err != nil {
			return err
		}
		status, err := blackbox.FetchStatus(ctx, n.URL)
		if err != nil {
			return err
		}
		if n == r.demoted && !memberOf(view, n).Voter {
			return errors.Join(fmt.Errorf("%s is demoted", n.ID), r.changeMember(ctx, http.MethodPost, n.ID+"/promote"))
		}
		if m := memberOf(view, n); len(view.Members) != r.voters || !m.Voter || m.ServerID != status.ServerID {
			return fmt.Errorf("%s is the server %s, and the members are %+v", n.ID, status.ServerID, view.Members)
		}
	}
	return nil
}

// memberOf returns the member with the node's id, or the zero value.
func memberOf(view blackbox.Cluster, n *node) blackbox.Member {
	if i := slices.IndexFunc(view.Members, func(m blackbox.Member) bool { return m.ID == n.ID }); i >= 0 {
		return view.Members[i]
	}
	return blackbox.Member{}
}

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
	// careless replaces the load and the faults by an operator and its mistakes.
	careless bool
	// encrypted is set if that operator's backups are encrypted.
	encrypted bool
}

var modes = []mode{
	{name: "three", voters: 3},
	{name: "five-tls", voters: 5, tls: true},
	{name: "three-model", voters: 3, model: true},
	{name: "three-tls", voters: 3, tls: true},
	{name: "five", voters: 5},
	{name: "five-model", voters: 5, model: true},
	{name: "careless", voters: 3, careless: true},
	{name: "careless-age", voters: 3, careless: true, encrypted: true},
}

var (
	// pairMode is a source and its standby. It takes no turn, but runs beside the other modes.
	pairMode = mode{name: "pair", voters: 2 * minVoters}
	allModes = append(slices.Clone(modes), pairMode)
)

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
