package replica_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/snapshot/archive"
	"github.com/settkv/sett/snapshot/target"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/testnode"
)

// standby is a node whose source has no endpoints, so that the test takes the place of its follower.
type standby struct {
	role.Store
	t       *testing.T
	node    *node.Node
	version uint64
}

func startStandby(t *testing.T, change ...func(*config.Config, *node.Options)) *standby {
	n := testnode.Start(t, change...)
	return &standby{Store: n.Replica().StandbyStore(), t: t, node: n}
}

func (s *standby) follow() *standby {
	check.Must(s.t, s.Change(s.t.Context(), role.Record{
		Phase: kv.StandbyFollowing, Source: kv.StandbySource{Kind: kv.SourceEtcd}, SourceID: "e",
	}))
	r, _, _ := s.Record()
	s.version = r.Version
	return s
}

// entries returns the number of log entries that do makes.
func (s *standby) entries(do func() error) uint64 {
	s.t.Helper()
	before := s.node.FSM().Info().Applied
	check.Must(s.t, do())
	return s.node.FSM().Info().Applied - before
}

// oneKey is a copy with one key.
type oneKey struct {
	entry kv.BackupEntry
	calls int
}

func (k *oneKey) Header() kv.BackupHeader { return kv.BackupHeader{Revision: k.entry.Item.ModRevision} }
func (k *oneKey) Next() bool              { k.calls++; return k.calls == 1 }
func (k *oneKey) Entry() *kv.BackupEntry  { return &k.entry }
func (*oneKey) Err() error                { return nil }
func (*oneKey) Close()                    {}
func (*oneKey) SHA256() [32]byte          { return [32]byte{} }

// creation returns a revision that creates one key.
func creation(rev kv.Revision, key string, lease kv.LeaseID) role.Revision {
	it := kv.Item{Key: key, Value: []byte("v"), CreateRevision: rev, ModRevision: rev, Version: 1, Lease: lease}
	return role.Revision{Number: rev, Changes: []kv.BackupEntry{{Item: it}}}
}

func (s *standby) copyKey(rev kv.Revision, key string) error {
	return s.Copy(s.t.Context(), s.version, &oneKey{entry: creation(rev, key, 0).Changes[0]})
}

func (s *standby) replay(revisions ...role.Revision) error {
	return s.Replay(s.t.Context(), s.version, revisions)
}

func TestStandbyPacksRevisionsAndNamesWhatStopsIt(t *testing.T) {
	t.Parallel()
	s := startStandby(t).follow()
	check.Must(t, s.copyKey(10, "a"))
	var revisions []role.Revision
	for rev := kv.Revision(11); rev <= 1100; rev++ {
		revisions = append(revisions, creation(rev, fmt.Sprint(rev), 0))
	}
	if n := s.entries(func() error { return s.replay(revisions...) }); n > 10 || s.node.FSM().Digests()[1024] == "" {
		t.Errorf("the revisions took %d entries, and left the digests %v", n, s.node.FSM().Digests())
	}
	if err := s.replay(creation(1102, "b", 0)); !errors.Is(err, role.ErrGap) {
		t.Errorf("a skipped revision: %v", err)
	}
	key := strings.Repeat("k", int(s.node.Replica().Settings().MaxKeyBytes)+1)
	for _, err := range []error{s.copyKey(2000, key), s.replay(creation(1101, "b", 0), creation(1102, key, 0))} {
		if !errors.Is(err, kv.ErrTooLarge) || !strings.Contains(err.Error(), "max-key-bytes") {
			t.Errorf("a long key: %v", err)
		}
	}
	raised := kv.SettingsChange{MaxKeyBytes: new(uint64(len(key)))}
	_, err := s.node.Replica().Own().SetSettings(t.Context(), raised, &request.Trace{})
	check.Must(t, err, s.replay(creation(1102, key, 0), creation(1103, "a", 0))) // etcd can create a key again
	s.version++
	if err := s.copyKey(2000, "a"); !errors.Is(err, kv.ErrConflict) {
		t.Errorf("the copy of a deposed follower: %v", err)
	}
}

func TestStandbyKeysResumeAtAKey(t *testing.T) {
	t.Parallel()
	s := startStandby(t).follow()
	check.Must(t, s.copyKey(10, "a"), s.replay(creation(11, "b", 0)))
	keys, err := s.Keys(t.Context(), "b")
	check.Must(t, err)
	defer keys.Close()
	if keys.Header().Keys != 2 || !keys.Next() || keys.Entry().Item.Key != "b" || keys.Next() || keys.Err() != nil {
		t.Errorf("%+v, %+v: %v", keys.Header(), keys.Entry(), keys.Err())
	}
}

func TestStandbyMirrorsLeases(t *testing.T) {
	t.Parallel()
	s := startStandby(t).follow()
	check.Must(t, s.copyKey(10, "a"), s.replay(creation(11, "lock", 1)))
	all := make([]kv.Lease, long.Size(2500, 200_000))
	for i := range all {
		all[i] = kv.Lease{ID: kv.LeaseID(i + 1), TTL: time.Hour, Owner: "ann"}
	}
	for _, step := range []struct {
		set, want []kv.Lease
		kept      kv.LeaseID
	}{{all, all, 0}, {all[1:2], all[:2], 1}} { // the first one has a key
		set := func(ctx context.Context) error {
			kept, err := s.SetLeases(ctx, s.version, step.set)
			if kept != step.kept {
				t.Errorf("the lease %s was kept, want %s", kept, step.kept)
			}
			return err
		}
		var got []kv.Lease
		check.Must(t, set(t.Context()), s.node.FSM().EachLease(func(l kv.Lease, _ bool) bool {
			got = append(got, kv.Lease{ID: l.ID, TTL: l.TTL, Owner: l.Owner})
			return true
		}))
		if !reflect.DeepEqual(got, step.want) {
			t.Fatalf("%d leases, want %d", len(got), len(step.want))
		}
		s.proposesNothing(set)
	}
	check.Must(t, s.Force(t.Context(), s.version))
	if it, err := s.Item("lock"); it == nil || err != nil {
		t.Errorf("after a forced promotion the lock is %+v: %v", it, err)
	}
}

// proposesNothing tries several times, because the leader's jobs make entries too.
func (s *standby) proposesNothing(do func(context.Context) error) {
	s.t.Helper()
	for range 5 {
		if s.entries(func() error { return do(s.t.Context()) }) == 0 {
			return
		}
	}
	s.t.Error("a call that changes nothing writes to the log")
}

func (s *standby) changeAccess(c kv.AccessChange) error {
	_, err := s.node.Replica().Own().ChangeAccess(s.t.Context(), c, kv.Idempotency{}, &request.Trace{})
	return err
}

// mirror sets the setup, and checks the names of the tokens by their secrets.
func (s *standby) mirror(to role.Setup, names map[string]string) {
	s.t.Helper()
	check.Must(s.t, s.SetSetup(s.t.Context(), s.version, to))
	s.proposesNothing(func(ctx context.Context) error { return s.SetSetup(ctx, s.version, to) })
	for secret, name := range names {
		if got, _, _ := s.node.FSM().Access().Token(kv.HashToken(secret)); got.Name != name || got.Policy != name {
			s.t.Errorf("the secret %q belongs to %+v, want %q", secret, got, name)
		}
	}
}

// administrator returns the change that sets a token with a policy of the same name.
func administrator(name, secret string) kv.AccessChange {
	return kv.AccessChange{
		SetPolicy: &kv.Policy{Name: name, Cluster: []kv.Permission{kv.PermissionAuth}},
		SetToken:  &kv.Token{Name: name, Policy: name, Hash: kv.HashToken(secret)},
	}
}

var enable = kv.AccessChange{Edit: &kv.AccessEdit{Kind: kv.EditEnable}}

func TestStandbyKeepsItsOwnTokens(t *testing.T) {
	t.Parallel()
	s := startStandby(t)
	check.Must(t, s.changeAccess(administrator("admin", "own")), s.changeAccess(enable))
	source := role.Setup{Access: []kv.AccessChange{administrator("admin", "1"), administrator("app", "2"), enable}}
	s.follow().mirror(source, map[string]string{"own": "admin-standby", "1": "admin", "2": "app"})
	for _, c := range []kv.AccessChange{
		{DropToken: "app"}, administrator("app", "3"), {Edit: &kv.AccessEdit{Kind: kv.EditDisable}},
	} {
		if err := s.changeAccess(c); !errors.Is(err, kv.ErrStandby) {
			t.Errorf("%s: %v", c.Subject(), err)
		}
	}
	check.Must(t, s.changeAccess(administrator("ops", "new")), s.changeAccess(kv.AccessChange{DropToken: "admin-standby"}))
	source.Access = []kv.AccessChange{administrator("admin", "2")}
	s.mirror(source, map[string]string{"new": "ops", "1": "", "2": "admin"})
	if a := s.node.FSM().Access(); !a.Enabled() || len(a.Policies()) != 3 {
		t.Errorf("closed: %t; policies: %+v", a.Enabled(), a.Policies())
	}
}

func TestStandbyMirrorsTheSetup(t *testing.T) {
	t.Parallel()
	s := startStandby(t).follow()
	f, settings := s.node.FSM(), s.node.Replica().Settings()
	for i, closed := range []bool{true, false} {
		settings.MaxKeyBytes++
		user := kv.Token{Name: "root", Policy: "root", User: true, Hash: kv.HashToken(fmt.Sprint(i))}
		quotas := []kv.DirectoryQuota{{Directory: fmt.Sprint(i, "/"), Quota: kv.Quota{Keys: 1}}}
		access := []kv.AccessChange{{SetToken: &user, KeepSecret: true, Enable: closed}}
		s.mirror(role.Setup{Access: access, Settings: &settings, Quotas: quotas}, map[string]string{"0": "root"})
		if f.Access().Enabled() != closed || f.Info().Settings != settings || !slices.Equal(f.Quotas(), quotas) {
			t.Errorf("setup %d: closed: %t; %+v; %+v", i, f.Access().Enabled(), f.Info().Settings, f.Quotas())
		}
	}
}

func TestStandbyBacksUpEveryRevision(t *testing.T) {
	long.Test(t)
	t.Parallel()
	dir := t.TempDir()
	s := startStandby(t, func(c *config.Config, _ *node.Options) {
		c.BackupTarget, c.BackupChangesInterval = dir, 10*time.Millisecond
	}).follow()
	place, err := target.Open(dir, os.Getenv)
	check.Must(t, err, s.copyKey(10, "a"))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	// restorable waits until a restore to a moment ends at the revision rev.
	restorable := func(at time.Time, rev kv.Revision) (p *archive.Plan) {
		t.Helper()
		for {
			a, err := archive.Open(ctx, archive.Series{Target: place, Cluster: s.node.Replica().ClusterID()}, nil)
			if err == nil {
				p, err = a.Plan(ctx, at)
			}
			if err == nil && p.End.Revision == rev {
				check.Must(t, p.WriteChanges(ctx, new(bytes.Buffer)))
				return p
			}
			if !wait.For(ctx, 20*time.Millisecond) {
				t.Fatalf("revision %d can't be restored: %+v, %v", rev, p, err)
			}
		}
	}
	first := restorable(time.Time{}, 10)
	moments := map[kv.Revision]time.Time{}
	for _, r := range []role.Revision{creation(11, "b", 0), {Number: 12}, creation(13, "c", 1)} {
		r.By.Time = first.End.Time // earlier than the last journal
		check.Must(t, s.replay(r))
		moments[r.Number] = s.node.FSM().Info().Clock
		if p := restorable(time.Time{}, r.Number); p.Full.Name() != first.Full.Name() {
			t.Errorf("revision %d has broken the chain", r.Number)
		}
		wait.For(ctx, 2*time.Millisecond) // the next revision needs another time
	}
	page, err := s.node.Replica().Own().Changes(ctx, kv.ChangesQuery{Limit: 10}, nil, &request.Trace{})
	if err != nil || len(page.Revisions) != 3 {
		t.Errorf("the changes are %+v, want the copy and two more: %v", page, err)
	}
	check.Must(t, s.Force(ctx, s.version))
	restorable(time.Time{}, s.node.Replica().Revision())
	for rev, at := range moments {
		restorable(at, rev)
	}
}
