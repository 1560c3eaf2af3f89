package etcdapi_test

import (
	"bufio"
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/long"
)

func is(want float64) func(float64) bool { return func(got float64) bool { return got == want } }
func positive(got float64) bool          { return got > 0 }

// awaitMetric waits until there are series that begin with prefix, and their sum fits.
func awaitMetric(t *testing.T, n *node.Node, prefix string, fits func(float64) bool) {
	t.Helper()
	for ctx, w := withinAMinute(t), newWeb(t, n); ; {
		sum, found := 0.0, false
		for lines := bufio.NewScanner(w.open("GET /metrics", nil).Body); lines.Scan(); { //nolint:bodyclose // open does
			if line := lines.Text(); strings.HasPrefix(line, prefix) {
				value, err := strconv.ParseFloat(line[strings.LastIndex(line, " ")+1:], 64)
				sum, found = sum+value, err == nil
			}
		}
		if found && fits(sum) {
			return
		}
		if !wait.For(ctx, 50*time.Millisecond) {
			t.Fatalf("%s is %v (found: %t)", prefix, sum, found)
		}
	}
}

func TestMetricsOfEtcdCountCallsAndKeys(t *testing.T) {
	t.Parallel()
	n, c := start(t, func(_ *config.Config, o *node.Options) { o.Etcd.Histograms, o.Etcd.Limits.QuotaBytes = true, 5000 })
	ctx, cancel := context.WithCancel(withinAMinute(t))
	defer cancel()
	<-c.Watch(ctx, "a", clientv3.WithCreatedNotify())
	wantPut(t, c, "a", nil)
	wantPut(t, c, "b", nil)
	newWeb(t, n).want("POST /v3/kv/deleterange", `{"key":"YQ=="}`, 200, `"deleted":"1"`)
	for prefix, want := range map[string]float64{
		"etcd_mvcc_put_total": 2, "etcd_mvcc_delete_total": 1, "etcd_debugging_mvcc_keys_total": 1, "etcd_debugging_mvcc_watcher_total": 1,
		"etcd_server_quota_backend_bytes": 5000, "etcd_server_proposals_failed_total": 0, "etcd_server_proposals_pending": 0,
		"etcd_server_leader_changes_seen_total": 1, "etcd_server_is_leader": 1, `grpc_server_handling_seconds_count{grpc_method="Put"`: 2,
		`grpc_server_handled_total{grpc_code="OK",grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"}`: 2,
		`grpc_server_started_total{grpc_method="Watch",grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream"}`:     1,
		`etcd_server_client_requests_total{client_api_version="3.7",type="unary"}`:                                     2,
		`etcd_server_client_requests_total{client_api_version="unknown",type="unary"}`:                                 1,
	} {
		awaitMetric(t, n, prefix, is(want))
	}
	for _, prefix := range []string{
		"etcd_disk_wal_fsync_duration_seconds_count", "etcd_disk_backend_commit_duration_seconds_count", "etcd_mvcc_db_total_size_in_bytes",
		"etcd_network_client_grpc_sent_bytes_total", "etcd_network_client_grpc_received_bytes_total",
	} {
		awaitMetric(t, n, prefix, positive)
	}
	cancel()
	awaitMetric(t, n, `grpc_server_handled_total{grpc_code="Canceled",grpc_method="Watch"`, is(1))
	awaitMetric(t, n, "etcd_debugging_mvcc_watcher_total", is(0))
}

func TestLostQuorumShowsInTheSeriesOfEtcdsAlertsAndInItsProbes(t *testing.T) {
	long.Test(t)
	t.Parallel()
	n1, c := start(t, steady)
	join := func(id string) *node.Node {
		return startNode(t, steady, func(c *config.Config, _ *node.Options) {
			c.ID, c.BootstrapExpect, c.Join = id, 0, []string{n1.GossipAddr()}
		})
	}
	n2 := join("n2")
	awaitMetric(t, n2, "etcd_server_is_learner", is(1))
	newWeb(t, n2).want("GET /readyz/non_learner", "", 503, "learner")
	n3 := join("n3")
	for _, n := range []*node.Node{n3, n2, n1} {
		awaitMetric(t, n, "etcd_server_has_leader", is(1))
		awaitMetric(t, n, "etcd_server_is_learner", is(0))
		awaitMetric(t, n, "etcd_network_peer_sent_bytes_total", positive)
		awaitMetric(t, n, "etcd_network_peer_received_bytes_total", positive)
	}
	awaitMetric(t, n1, "etcd_network_peer_round_trip_time_seconds_count", positive)
	wantPut(t, c, "a", nil)
	w := newWeb(t, n1)
	w.want("GET /readyz/linearizable_read", "", 200, "ok")
	w.want("GET /readyz/non_learner", "", 200, "ok")

	ctx := withinAMinute(t)
	if err := errors.Join(n2.Shutdown(ctx), n3.Shutdown(ctx)); err != nil {
		t.Fatal(err)
	}
	awaitMetric(t, n1, "etcd_server_has_leader", is(0))
	awaitMetric(t, n1, "etcd_network_peer_sent_failures_total", positive)
	brief, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for _, ctx := range []context.Context{brief, clientv3.WithRequireLeader(ctx)} {
		if _, err := c.Put(ctx, "a", "2"); err == nil {
			t.Error("a put without a quorum has succeeded")
		}
	}
	awaitMetric(t, n1, "etcd_server_proposals_failed_total", is(1))
	awaitMetric(t, n1, `grpc_server_handled_total{grpc_code="Unavailable",grpc_method="Put"`, positive)
	w.want("GET /readyz/linearizable_read", "", 503, "[-]linearizable_read failed: leader")
	w.want("GET /readyz?exclude=unknown", "", 503, "[-]linearizable_read")
	w.want("GET /readyz?exclude=linearizable_read&verbose", "", 200, "[+]data_corruption ok\n[+]serializable_read ok\nok\n")
	w.want("GET /livez/serializable_read", "", 200, "ok")
}
