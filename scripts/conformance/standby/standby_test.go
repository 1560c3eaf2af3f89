// Package standby tests a cluster of Sett that follows etcd 3.4 to 3.7, and the switch to it.
package standby

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/time/rate"

	"github.com/settkv/sett/scripts/conformance/rig"
)

func etcdOf(t *testing.T, version string) string {
	return filepath.Join(rig.Release(t, version), "etcd")
}

func TestStandby(t *testing.T) {
	if scale := os.Getenv("STANDBY_MEASURE"); scale != "" {
		measure(t, scale)
		return
	}
	if os.Getenv("TEST_LONG") == "0" {
		testSwitch(t, etcdOf(t, "3.7"))
		return
	}
	for _, version := range []string{"3.4", "3.5", "3.6", "3.7"} {
		t.Run(version, func(t *testing.T) {
			etcd := etcdOf(t, version)
			for name, test := range map[string]func(*testing.T, string){
				"Switch": testSwitch, "Users": testUsers, "Restarts": testRestarts, "Gap": testGap,
				"WrongSource": testWrongSource, "Abort": testAbort, "Disarmed": testDisarmed, "Backlog": testBacklog,
			} {
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					test(t, etcd)
				})
			}
		})
	}
	t.Run("Kubernetes", testKubernetes)
}

// change makes each kind of revision under a prefix. A watch that catches up gets them in fragments.
func change(prefix string) call {
	return func(ctx context.Context, c *clientv3.Client) error {
		kept, err1 := c.Grant(ctx, 3600)
		ended, err2 := c.Grant(ctx, 1800)
		if err := errors.Join(err1, err2, failure(c.Grant(ctx, 7200))); err != nil {
			return err
		}
		set := func(key, value string, opts ...clientv3.OpOption) clientv3.Op {
			return clientv3.OpPut(prefix+key, value, opts...)
		}
		big := strings.Repeat("\xff", 400_000)
		last, dropLast := clientv3.OpPut("~", ""), clientv3.OpDelete("}", clientv3.WithFromKey())
		for _, ops := range [][]clientv3.Op{
			{set("a", "1"), set("\x00\xff", "")}, {set("a", "2", clientv3.WithLease(kept.ID))},
			{set("b", "", clientv3.WithLease(ended.ID))},
			{set("big/1", big), set("big/2", big)}, {set("big/3", big), set("big/4", big), set("big/5", big)},
			{clientv3.OpDelete(prefix+"big/", clientv3.WithPrefix())},
			{last, dropLast}, {last}, {dropLast, last}, {last, dropLast}, // one key changes twice in a revision
		} {
			if _, err := c.Txn(ctx).Then(ops...).Commit(); err != nil {
				return err
			}
		}
		return failure(c.Revoke(ctx, ended.ID))
	}
}

func addUsers(ctx context.Context, c *clientv3.Client) error {
	return errors.Join(
		failure(c.UserAdd(ctx, "root", password)), failure(c.UserGrantRole(ctx, "root", "root")),
		failure(c.UserAdd(ctx, "app", password)), failure(c.RoleAdd(ctx, "app")), failure(c.UserGrantRole(ctx, "app", "app")),
		failure(c.RoleGrantPermission(ctx, "app", "app/", "app0", clientv3.PermissionType(clientv3.PermReadWrite))),
	)
}

func enableLogins(ctx context.Context, c *clientv3.Client) error { return failure(c.AuthEnable(ctx)) }

// wantHistory fails if the standby has copied again since the revision.
func (p pair) wantHistory(rev int64) {
	p.t.Helper()
	p.standby.must(func(ctx context.Context, c *clientv3.Client) error {
		return failure(c.Get(ctx, "a", p.standby.newest(clientv3.WithRev(rev))...))
	})
}

func (s *site) revision() (rev int64) {
	s.t.Helper()
	s.must(func(ctx context.Context, c *clientv3.Client) error {
		res, err := c.Get(ctx, "a", s.newest()...)
		if err == nil {
			rev = res.Header.Revision
		}
		return err
	})
	return rev
}

func testSwitch(t *testing.T, etcd string) {
	p := newPair(newEtcd(t, etcd, 3, newCerts(t)), 1)
	p.source.must(change("copied/"), addUsers, enableLogins)
	p.source.user = "root"
	before, err := p.source.data()
	rig.Must(t, err)
	p.follow()
	p.awaitEqual()
	p.fails("--yes", "switch")
	rig.Must(t, has(p.source, before)) // neither a copy nor a check writes to etcd

	copied := p.source.revision()
	p.source.must(change("replayed/"))
	if err := p.standby.call(put("early")); err == nil || !strings.Contains(err.Error(), "standby") {
		t.Fatalf("a write to the standby: %v", err)
	}
	want, err := p.source.data()
	rig.Must(t, err)
	p.must("switch", "--yes", "--run", p.source.killLine())
	rig.Must(t, has(p.standby, want))
	p.wantHistory(copied)
	rig.Must(t, p.standby.try(t.Context(), 0, "app", password, put("app/a")))
	for _, user := range []string{"", "app"} {
		if p.standby.try(t.Context(), 0, user, password, get("copied/a")) == nil {
			t.Errorf("the user %q reads a key that etcd did not show it", user)
		}
	}
	if p.logged(password) {
		t.Error("the log has the password")
	}
	p.source.start().wantFenced()
}

func testUsers(t *testing.T, etcd string) {
	p := newPair(newEtcd(t, etcd, 1, newCerts(t)), 1)
	p.source.must(put("app/a"), addUsers)
	open := pair{t, p.source, newSett(t, 1, "").start()}
	open.fails("tls-client-ca", append(open.followArgs(), "--timeout=10s")...)
	open.standby.kill()

	p.follow("--etcd-user", "root:"+password)
	await := func(user, password string, want bool) {
		t.Helper()
		rig.Await(t, "the user "+user, func(ctx context.Context) error {
			if err := p.standby.try(ctx, 0, user, password, get("app/a")); (err == nil) != want || ctx.Err() != nil {
				return fmt.Errorf("its read gives %v", err)
			}
			return nil
		})
	}
	await("", "", true)
	p.source.must(enableLogins)
	p.source.user, p.standby.user = "root", "root"
	await("", "", false)
	await("app", password, true)
	p.source.must(func(ctx context.Context, c *clientv3.Client) error {
		return failure(c.UserChangePassword(ctx, "app", "another"))
	})
	await("app", "another", true)
	p.source.must(func(ctx context.Context, c *clientv3.Client) error { return failure(c.UserDelete(ctx, "app")) })
	await("app", "another", false)

	p.interruptSwitch()
	p.source.must(func(ctx context.Context, c *clientv3.Client) error { // this ends the follower's login
		return failure(c.UserChangePassword(ctx, "root", password))
	})
	p.must("switch", "--abort")
	p.source.must(put("a"))
	p.awaitEqual()
}

func testRestarts(t *testing.T, etcd string) {
	p := newPair(newEtcd(t, etcd, 3, ""), 3)
	p.follow() // etcd has never had a key
	p.source.must(put("a"))
	p.awaitEqual()

	first := p.source.Nodes[0]
	rig.Must(t, first.Signal(syscall.SIGSTOP))
	rig.Await(t, "a write", func(ctx context.Context) error { return p.source.try(ctx, 2, "", "", put("silent")) })
	p.awaitEqual()
	first.Kill()
	p.fails("can't reach the member", "switch", "--yes", "--run", "false")

	p.source.kill()
	p.source.start().must(change("etcd/"))
	p.awaitEqual()
	p.standby.kill()
	p.source.must(change("sett/"))
	p.standby.start()
	want := p.awaitEqual()
	p.wantHistory(2)

	// A standby that has not seen etcd stop can't know that it has all writes.
	p.interruptSwitch()
	p.standby.kill()
	p.source.kill()
	p.standby.start()
	p.fails("could not watch it", "switch", "--yes", "--timeout=3s")
	p.must("switch", "--yes", "--force")
	rig.Must(t, has(p.standby, want))
	p.standby.must(put("a"))
}

// The standby needs several watches for what it has missed.
func testBacklog(t *testing.T, etcd string) {
	p := newPair(newEtcd(t, etcd, 1, ""), 1)
	p.source.must(put("a"))
	p.follow()
	p.standby.kill()
	c := p.source.client()
	stop := load(t, 64, rate.Inf, func(ctx context.Context) { c.Put(ctx, noise(1), noise(3000)) })
	rig.Await(t, "a backlog", func(ctx context.Context) error { return failure(c.Get(ctx, "a", clientv3.WithRev(4500))) })
	stop()
	p.standby.start()
	p.awaitEqual()
	p.wantHistory(2)
}

func testGap(t *testing.T, etcd string) {
	p := newPair(newEtcd(t, etcd, 1, ""), 1)
	p.source.must(put("a"), put("b"))
	p.follow()
	compact := func(ctx context.Context, c *clientv3.Client) error {
		return failure(c.Compact(ctx, p.source.revision(), clientv3.WithCompactPhysical()))
	}
	// A compaction at the standby's revision leaves no gap.
	p.standby.kill()
	p.source.must(compact, put("c"))
	p.standby.start()
	p.awaitEqual()
	p.wantHistory(3)

	// A watch of etcd 3.4 gets only the put of this revision.
	p.standby.kill()
	p.source.must(func(ctx context.Context, c *clientv3.Client) error {
		return failure(c.Txn(ctx).Then(clientv3.OpDelete("a"), clientv3.OpPut("d", "")).Commit())
	}, compact, change("later/"))
	p.standby.start()
	p.awaitEqual()
	if !p.logged("copies the source again") {
		t.Error("the log does not name the gap")
	}
}

func testWrongSource(t *testing.T, etcd string) {
	p := newPair(newEtcd(t, etcd, 1, ""), 1)
	member, old := p.source.Nodes[0], t.TempDir()+"/old"
	p.source.must(put("a"))
	p.source.kill()
	rig.Must(t, os.CopyFS(old, os.DirFS(member.Dir)))
	p.source.start().must(put("b"), put("c"))
	p.follow()
	want := p.awaitEqual()

	p.source.kill()
	member.AddFlags("--data-dir", t.TempDir()+"/other", "--initial-cluster-token", "other")
	p.source.start().must(change("other/"))
	p.awaitProblem("another cluster")
	p.fails("but the endpoints lead to", p.followArgs()...)
	rig.Must(t, has(p.standby, want))

	p.source.kill()
	member.AddFlags("--data-dir", old)
	p.source.start()
	p.awaitProblem("back in time")
	p.source.must(change("overtaken/"))
	p.fails("back in time", "switch", "--yes", "--run", "false")
	rig.Must(t, has(p.standby, want))
	p.follow("--discard")
	p.awaitEqual()
}

func testAbort(t *testing.T, etcd string) {
	source := newEtcd(t, etcd, 1, "")
	member := source.Nodes[0]
	member.Env = append(member.Env, "ETCD_LISTEN_CLIENT_HTTP_URLS="+member.URL) // old releases ignore it
	p := newPair(source, 1)
	p.source.must(change("before/"))
	p.follow()
	// A member that is only paused keeps the standby from taking writes.
	pause := fmt.Sprint("kill -STOP ", member.Pid())
	command := rig.Spawn(t, p.command(sett(t), "standby", "switch", "--yes", "--run", pause))
	p.awaitProblem("still accepts connections")
	command.Kill()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	if p.standby.try(ctx, 0, "", "", put("early")) == nil {
		t.Fatal("the standby takes writes")
	}
	rig.Must(t, member.Signal(syscall.SIGCONT))
	p.source.wantFenced()
	p.must("switch", "--abort")
	p.source.must(change("after/"))
	want := p.awaitEqual()

	// After SIGTERM, an etcd with a separate port for HTTP refuses new clients, but serves open streams for seconds.
	renewals, err := pb.NewLeaseClient(p.source.client().ActiveConnection()).LeaseKeepAlive(t.Context())
	rig.Must(t, err)
	renew := func() error {
		return errors.Join(renewals.Send(&pb.LeaseKeepAliveRequest{ID: 1}), failure(renewals.Recv()))
	}
	rig.Must(t, renew())
	p.must("switch", "--yes", "--run", fmt.Sprint("kill ", member.Pid()))
	if renew() == nil {
		t.Error("etcd responds to renewals after the switch")
	}
	rig.Must(t, has(p.standby, want))
}

func testDisarmed(t *testing.T, etcd string) {
	p := newPair(newEtcd(t, etcd, 1, ""), 1)
	p.source.must(put("a"))
	p.follow()
	p.interruptSwitch()
	p.source.must(func(ctx context.Context, c *clientv3.Client) error {
		return failure(c.AlarmDisarm(ctx, &clientv3.AlarmMember{}))
	}, put("behind the fence"))
	want := p.awaitEqual() // the switch has ended by itself
	p.must("switch", "--yes", "--run", p.source.killLine())
	rig.Must(t, has(p.standby, want))
}
