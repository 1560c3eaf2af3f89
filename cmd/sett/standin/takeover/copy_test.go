//go:build linux

package takeover

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/snapshot/restore/etcd"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/testnode"
)

func TestTakesTheLogsWritesFromTheSoundMajority(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := newStandIns(t, 3)
	s.write(0, member{applied: 10, last: 13})
	s.write(1, member{applied: 9, last: 12})
	s.write(2, member{applied: 8, last: 11})
	db, err := os.ReadFile(databaseIn(s.dirs[0]))
	check.Must(t, err, os.WriteFile(databaseIn(s.dirs[0]), bytes.ReplaceAll(db, []byte("7 7 "), []byte("7 x ")), 0o600))
	s.start(0, 1)
	s.expectRefusal(0, "no majority decides")
	s.start(2)
	s.expect(0, 12)
}

func TestRestoredMemberListsItsAdvertisedURL(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := newStandIns(t, 1)
	stored := []etcd.Member{{ID: s.members[0].ID, PeerURLs: []string{defaultPeerURL}}}
	member{id: stored[0].ID, members: stored, applied: 3, restored: true}.write(t, s.dirs[0])
	s.start(0)
	list, err := s.client(0, "").MemberList(s.context())
	if err != nil || len(list.Members) != 1 || list.Members[0].PeerURLs[0] != s.members[0].PeerURLs[0] {
		t.Errorf("the members are %v, %v", list, err)
	}
}

// openWaiting returns a takeover that has not run, and its node.
func openWaiting(t *testing.T) (*Takeover, *node.Node) {
	cfg := Config{Name: "n1", Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)}
	member{id: 1, applied: 3, members: []etcd.Member{{ID: 1, PeerURLs: []string{defaultPeerURL}}}}.write(t, cfg.Dir)
	over, err := Open(t.Context(), cfg)
	check.Must(t, err)
	over.say("") // Start waits until the node is ready
	n := testnode.Start(t, func(_ *config.Config, o *node.Options) { o.Takeover = over.Options() })
	over.say("waiting")
	return over, n
}

func TestNoLeaseRunsDownDuringTheCopy(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const longLease = leaseID + 1 // its end is stored, and not only in the leader's memory
	over, n := openWaiting(t)
	over.state.Leases = map[kv.LeaseID]int64{leaseID: 1, longLease: 3600}
	ctx, own := t.Context(), n.Replica().Own()
	check.Must(t, over.transfer(ctx, n, kv.AccessState{}))
	wait.For(ctx, 3*time.Second) // the rest of the copy is slow
	resumed := time.Now()
	check.Must(t, over.copy(ctx, n))
	for id := range over.state.Leases {
		l, _, err := own.Lease(ctx, id, false, nil, &request.Trace{})
		if err != nil || l.TTL-l.Remaining > time.Since(resumed)+time.Second {
			t.Errorf("the lease %d has %v of %v: %v", id, l.Remaining, l.TTL, err)
		}
	}
}

func TestLateCopyChangesNothing(t *testing.T) {
	t.Parallel()
	over, n := openWaiting(t)
	if p := fsm.PermitTakeover; p != "t" {
		t.Errorf("the permit is %q; it is part of the log's format", p)
	}
	ctx, late := t.Context(), n.Replica().UntilOpen()
	addRole := func(ctx context.Context, name string) error {
		change := kv.AccessChange{SetPolicy: &kv.Policy{Name: name}}
		_, err := late.ChangeAccess(ctx, change, kv.Idempotency{}, &request.Trace{})
		return err
	}
	check.Must(t, addRole(ctx, "early"), over.copy(ctx, n))
	err := addRole(ctx, "late")
	if !errors.Is(err, kv.ErrConflict) || !strings.Contains(err.Error(), "completed the takeover") {
		t.Errorf("a change after the takeover gives %v", err)
	}
}
