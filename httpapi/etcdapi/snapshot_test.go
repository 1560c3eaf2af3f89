package etcdapi_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/snapshot/etcdfile"
	"github.com/settkv/sett/snapshot/restore/etcd"
	"github.com/settkv/sett/test/long"
)

func saveSnapshot(t *testing.T, c *clientv3.Client) (content []byte, src *etcd.Source, err error) {
	t.Helper()
	resp, err := c.SnapshotWithVersion(withinAMinute(t))
	if err != nil {
		return nil, nil, err
	}
	defer resp.Snapshot.Close()
	if content, err = io.ReadAll(resp.Snapshot); err != nil {
		return nil, nil, err
	}
	path := filepath.Join(t.TempDir(), "snapshot.db")
	if err := os.WriteFile(path, content, 0o600); err != nil {
		return nil, nil, err
	}
	if src, err = etcd.Open(t.Context(), path, kv.ClusterSettings{MaxKeyBytes: 100, MaxValueBytes: 100}); err == nil {
		t.Cleanup(src.Close)
	}
	return content, src, err
}

func TestSnapshotHasKeysLeasesAndTheLastDeletion(t *testing.T) {
	t.Parallel()
	_, c := start(t)
	ctx := withinAMinute(t)
	for _, id := range []int64{7, -1} {
		if _, err := pb.NewLeaseClient(c.ActiveConnection()).LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: id, TTL: 600}); err != nil {
			t.Fatal(err)
		}
	}
	for _, op := range []clientv3.Op{
		clientv3.OpPut("b", "1"), clientv3.OpPut("removed-last", "2"), clientv3.OpPut("a", "3", clientv3.WithLease(7)), clientv3.OpPut("b", "4"), clientv3.OpDelete("removed-last"),
	} {
		if _, err := c.Do(ctx, op); err != nil {
			t.Fatal(err)
		}
	}
	content, src, err := saveSnapshot(t, c)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for src.Next() {
		e := src.Entry()
		got = append(got, fmt.Sprintf("%s=%s %d %d v%d %d %v", e.Item.Key, e.Item.Value, e.Item.CreateRevision, e.Item.ModRevision, e.Item.Version, int64(e.Item.Lease), e.LeaseTTL))
	}
	want := []string{"a=3 4 4 v1 7 10m0s", "b=4 2 5 v2 0 0s", "= 0 0 v0 -1 10m0s"}
	if !slices.Equal(got, want) || src.Err() != nil || src.Header().Revision != 6 || !strings.Contains(string(content), "removed-last") {
		t.Errorf("got %q at revision %d, %v; want %q at 6, and the deletion", got, src.Header().Revision, src.Err(), want)
	}
}

func TestSurvivorOfALostQuorumGivesASnapshot(t *testing.T) {
	long.Test(t)
	t.Parallel()
	n1, c := start(t, steady)
	join := func(id string) *node.Node {
		return startNode(t, steady, func(c *config.Config, _ *node.Options) {
			c.ID = id
			c.BootstrapExpect, c.Join = 0, []string{n1.GossipAddr()}
		})
	}
	n2, n3 := join("n2"), join("n3")
	awaitMetric(t, n2, "etcd_server_is_learner", is(0))
	awaitMetric(t, n3, "etcd_server_is_learner", is(0))
	wantPut(t, c, "a", nil)
	ctx, native := withinAMinute(t), nativeClient(t, n1, "")
	wantError(t, errors.Join(n2.Shutdown(ctx), n3.Shutdown(ctx)), nil)
	awaitMetric(t, n1, "etcd_server_has_leader", is(0))

	if _, src, err := saveSnapshot(t, c); err != nil || !src.Next() || src.Entry().Item.Key != "a" {
		t.Errorf("the snapshot of etcd's API lacks the key: %v", err)
	}
	snap, err := native.EtcdSnapshotAt(ctx, kv.Stale)
	if err != nil {
		t.Fatal(err)
	}
	defer snap.File.Close()
	if content, err := io.ReadAll(snap.File); err != nil || !strings.Contains(string(content), "secret value") {
		t.Errorf("the stale snapshot lacks the value: %v", err)
	}
	brief, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if _, err := native.EtcdSnapshot(brief); err == nil {
		t.Error("a linearizable snapshot has succeeded without a quorum")
	}
}

func TestLaggingMemberGivesNoOldSnapshot(t *testing.T) {
	long.Test(t)
	t.Parallel()
	leader, c := start(t, steady)
	var stalls atomic.Bool
	stalled, resume := context.WithCancel(t.Context())
	defer resume()
	n := startNode(t, steady, func(c *config.Config, o *node.Options) {
		c.ID, c.Nonvoter = "n2", true
		c.BootstrapExpect, c.Join = 0, []string{leader.GossipAddr()}
		o.Phase = func(phase string, begin bool) {
			if phase == "append" && begin && stalls.Load() {
				<-stalled.Done()
			}
		}
	})
	lagging := connect(t, n)
	stalls.Store(true)
	wantPut(t, c, "a", nil)
	defer time.AfterFunc(4*time.Second, resume).Stop() // a snapshot waits 3 s for a quorum
	if _, src, err := saveSnapshot(t, lagging); err != nil || !src.Next() || src.Entry().Item.Key != "a" {
		t.Errorf("the snapshot lacks an acknowledged write: %v", err)
	}
}

func TestSnapshotShowsPasswordHashesOnlyToAdministrators(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	requireTokens(t, n)
	changeAccess(t, n, kv.AccessChange{
		SetPolicy: &kv.Policy{Name: "backup", Cluster: []kv.Permission{kv.PermissionSnapshots}},
		SetToken:  &kv.Token{Name: "backup", Policy: "backup", Hash: kv.HashToken("sett_backup")},
	})
	save := func(token string) (*etcd.Source, error) {
		_, src, err := saveSnapshot(t, connect(t, n, func(c *clientv3.Config) { c.Username, c.Password = "anybody", token }))
		return src, err
	}
	if _, err := save(shopToken); err == nil || !strings.Contains(err.Error(), "permission denied") {
		t.Errorf("without the permission snapshots: %v", err)
	}
	if src, err := save("sett_backup"); err != nil || !src.Auth().Enabled {
		t.Errorf("with the permission snapshots: %v, or the snapshot is open", err)
	}
	hash := "$2a$04$" + strings.Repeat("a", 53)
	changeAccess(t, n, kv.AccessChange{SetToken: new(kv.NewUser("zoe", hash))})
	if _, err := save("sett_backup"); status.Code(err) != codes.PermissionDenied || !strings.Contains(err.Error(), "password hashes") {
		t.Errorf("without the permission auth: %v", err)
	}
	src, err := save("sett_admin")
	if err != nil {
		t.Fatal(err)
	}
	changes, err := etcdfile.AuthToSett(src.Auth())
	if err != nil || changes[len(src.Auth().Roles)].SetToken.Since < 4 {
		t.Errorf("the users don't continue the revision of the snapshot, so ended logins would work: %v", err)
	}
	if users := src.Auth().Users; len(users) != 4 || string(users[3].Password) != hash {
		t.Errorf("the users are %v", users)
	}
}

func TestSnapshotsAtOnceAreBounded(t *testing.T) {
	t.Parallel()
	n, c := start(t)
	ctx := withinAMinute(t)
	if _, err := c.Put(ctx, "big", strings.Repeat("v", 1<<20)); err != nil {
		t.Fatal(err)
	}
	conn, err := grpc.NewClient(n.EtcdAddr(), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStaticStreamWindowSize(1<<16))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	begin := func() (pb.Maintenance_SnapshotClient, error) {
		stream, err := pb.NewMaintenanceClient(conn).Snapshot(ctx, &pb.SnapshotRequest{})
		if err == nil {
			_, err = stream.Recv()
		}
		return stream, err
	}
	var stream pb.Maintenance_SnapshotClient
	for range 2 {
		if stream, err = begin(); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := begin(); status.Code(err) != codes.Unavailable {
		t.Errorf("a third snapshot: %v", err)
	}
	for err == nil {
		_, err = stream.Recv()
	}
	if _, err := begin(); err != nil {
		t.Errorf("after the end of a snapshot: %v", err)
	}
}
