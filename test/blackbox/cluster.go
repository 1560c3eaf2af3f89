package blackbox

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/settkv/sett/internal/wait"
)

// Status has the fields of /v1/status that the tests use.
type Status struct {
	ID            string `json:"id"`
	ServerID      string `json:"server_id"`
	Role          string `json:"role"`
	Term          uint64 `json:"term"`
	AppliedIndex  uint64 `json:"applied_index"`
	LastLogIndex  uint64 `json:"last_log_index"`
	SnapshotIndex uint64 `json:"snapshot_index"`
	Revision      uint64 `json:"revision"`
	Keys          uint64 `json:"keys"`
	Digest        Digest `json:"digest"`
}

// Digest is an order-independent hash over all keys at a revision.
type Digest struct {
	Revision    uint64 `json:"revision"`
	Hash        string `json:"hash"`
	ContentHash string `json:"content_hash"`
}

// Member has the fields of a member in /v1/cluster that the tests use.
type Member struct {
	ID       string `json:"id"`
	ServerID string `json:"server_id"`
	Voter    bool   `json:"voter"`
	State    string `json:"state"`
	Role     string `json:"role"`
	// Install is the progress of a snapshot on its way to the member, nil if there is none.
	Install *struct {
		ReceivedBytes uint64 `json:"received_bytes"`
		TotalBytes    uint64 `json:"total_bytes"`
	} `json:"install"`
}

// Cluster has the fields of /v1/cluster that the tests use.
type Cluster struct {
	Leader  string   `json:"leader"`
	Members []Member `json:"members"`
}

func fetchJSON(ctx context.Context, url string, into any) error {
	body, err := Fetch(ctx, http.MethodGet, url)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(body, into); err != nil {
		return fmt.Errorf("parse the response of %s: %w", url, err)
	}
	return nil
}

// FetchStatus returns the status of one node.
func FetchStatus(ctx context.Context, endpoint string) (Status, error) {
	var s Status
	err := fetchJSON(ctx, endpoint+"/v1/status", &s)
	return s, err
}

// FetchCluster asks the nodes in turn for the cluster and returns the first response that names a
// leader.
func FetchCluster(ctx context.Context, endpoints []string) (Cluster, error) {
	var errs []error
	for _, e := range endpoints {
		var c Cluster
		err := fetchJSON(ctx, e+"/v1/cluster?timeout=2s", &c)
		if err == nil && c.Leader != "" {
			return c, nil
		}
		errs = append(errs, cmp.Or(err, fmt.Errorf("%s knows no leader", e)))
	}
	return Cluster{}, errors.Join(errs...)
}

// Await calls check every 50 ms until it returns nil. If ctx ends first, Await returns the last
// error of check.
func Await(ctx context.Context, what string, check func(context.Context) error) error {
	start := time.Now()
	for {
		err := check(ctx)
		if err == nil {
			return nil
		}
		if !wait.For(ctx, 50*time.Millisecond) {
			return fmt.Errorf("waited %v for %s: %w", time.Since(start).Round(time.Millisecond), what, err)
		}
	}
}

// Ready returns nil if the node responds with 200 on /readyz, and otherwise its reasons.
func Ready(ctx context.Context, endpoint string) error {
	_, err := Fetch(ctx, http.MethodGet, endpoint+"/readyz?verbose")
	return err
}

// AwaitReady waits until every endpoint returns 200 on /readyz.
func AwaitReady(ctx context.Context, endpoints ...string) error {
	for _, e := range endpoints {
		if err := Await(ctx, e+" to be ready", func(ctx context.Context) error { return Ready(ctx, e) }); err != nil {
			return err
		}
	}
	return nil
}

// AwaitLeader waits until the nodes name a leader other than not, and returns its id.
func AwaitLeader(ctx context.Context, endpoints []string, not string) (string, error) {
	var leader string
	err := Await(ctx, "a leader other than "+strconv.Quote(not), func(ctx context.Context) error {
		c, err := FetchCluster(ctx, endpoints)
		leader = c.Leader
		if err == nil && leader == not {
			err = fmt.Errorf("%s still leads", not)
		}
		return err
	})
	return leader, err
}

// AwaitVoters waits until the cluster has exactly n members, all of them voters and alive.
func AwaitVoters(ctx context.Context, endpoints []string, n int) (Cluster, error) {
	var c Cluster
	err := Await(ctx, fmt.Sprintf("%d voters, all alive", n), func(ctx context.Context) (err error) {
		if c, err = FetchCluster(ctx, endpoints); err != nil {
			return err
		}
		good := 0
		for _, m := range c.Members {
			if m.Voter && m.State == "alive" {
				good++
			}
		}
		if good != n || len(c.Members) != n {
			return fmt.Errorf("members are %+v", c.Members)
		}
		return nil
	})
	return c, err
}

// AwaitAcked waits until the ledger counts at least n acknowledged writes.
func AwaitAcked(ctx context.Context, l *Ledger, n int) error {
	return Await(ctx, fmt.Sprintf("%d acknowledged writes", n), func(context.Context) error {
		if c := l.Counts(); c.Acked < n {
			return fmt.Errorf("there are %s", c)
		}
		return nil
	})
}

// AwaitEqual waits until all nodes have the same revision and then compares their digests. It
// returns an error if they differ. No load may run at the same time.
func AwaitEqual(ctx context.Context, endpoints []string) (Status, error) {
	var first Status
	var diverged error
	err := Await(ctx, "all nodes to have the same revision", func(ctx context.Context) error {
		var all []Status
		for _, e := range endpoints {
			s, err := FetchStatus(ctx, e)
			if err != nil {
				return err
			}
			all = append(all, s)
		}
		first = all[0]
		for _, s := range all[1:] {
			if s.Digest.Revision != first.Digest.Revision {
				return fmt.Errorf("%s is at %d, %s at %d", first.ID, first.Digest.Revision, s.ID, s.Digest.Revision)
			}
			if s.Digest.Hash != first.Digest.Hash || s.Keys != first.Keys {
				diverged = fmt.Errorf("%s and %s differ at revision %d: %s of %d keys, %s of %d keys",
					first.ID, s.ID, s.Digest.Revision, first.Digest.Hash, first.Keys, s.Digest.Hash, s.Keys)
			}
		}
		return nil
	})
	err = cmp.Or(err, diverged)
	if err == nil && first.Digest.Hash == "" {
		err = errors.New("the nodes show no digest")
	}
	return first, err
}

// Metric returns one sample of a node's /metrics. sample is the name with its labels, exactly as
// in the text of /metrics. present is false if there is no such sample.
func Metric(ctx context.Context, endpoint, sample string) (value float64, present bool, err error) {
	body, err := Fetch(ctx, http.MethodGet, endpoint+"/metrics")
	if err != nil {
		return 0, false, err
	}
	for line := range strings.Lines(string(body)) {
		if rest, ok := strings.CutPrefix(line, sample+" "); ok {
			value, err = strconv.ParseFloat(strings.TrimSpace(rest), 64)
			return value, true, err
		}
	}
	return 0, false, nil
}
