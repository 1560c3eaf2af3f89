package standby

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

var errDown = errors.New("connection refused")

type items map[string]kv.Item

func (m items) apply(r role.Revision) {
	for _, c := range r.Changes {
		m[c.Item.Key] = c.Item
		if c.Deleted {
			delete(m, c.Item.Key)
		}
	}
}

// world is a model of a source and of a standby's store, in simulated time. Unlike the real store, the model accepts
// every revision and every phase, so that the follower alone must keep the rules.
type world struct {
	forcesAsLevel4 bool // a forced switch is stored as old data has it

	*testing.T
	f *Follower
	sites

	mu      sync.Mutex
	changed chan struct{}
	// hook is called with mu held before each call, and again with "NAME done". Its error replaces the result.
	hook func(call string) error
	slow map[string]time.Duration

	kind             kv.SourceKind
	id               string
	history          []role.Revision // from revision 2
	oldest, restored kv.Revision
	leases           []kv.Lease
	setup            role.Setup
	fence            uint64
	down, retired    bool
	members          []string
	// keepsFor, if not 0, is the number of keys after which the revision of a comparison is compacted.
	keepsFor int
	sent     kv.Revision

	rec          role.Record
	rev          kv.Revision
	data         items
	ownLeases    []kv.Lease
	keptLease    kv.LeaseID
	ownSetup     role.Setup
	copies       int
	biggestBatch int
	open         []string // members that need no certificate
	deposed      bool
	elected      chan struct{}
	leaderStatus *kv.StandbyStatus
}

// simulate runs test with an empty cluster, and a source that has the keys a, b and c at revision 4.
func simulate(t *testing.T, kind kv.SourceKind, test func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{
			T: t, changed: make(chan struct{}), elected: make(chan struct{}), kind: kind, id: "source", rev: 1,
			data: items{}, slow: map[string]time.Duration{},
			setup: role.Setup{Access: []kv.AccessChange{{Enable: true}}},
		}
		w.put("a", "b", "c")
		w.start()
		defer w.stop()
		test(w)
	})
}

// following is like simulate, and begins with a standby that is equal to its source.
func following(t *testing.T, kind kv.SourceKind, test func(w *world)) {
	simulate(t, kind, func(w *world) {
		w.ok(w.follow(false))
		w.pass(time.Second)
		w.wantEqual()
		test(w)
	})
}

func (w *world) start() {
	w.f = newFollower(Config{
		Cluster: w, Logger: slog.New(slog.DiscardHandler),
		Open: func(_ kv.StandbySource, id string) (role.Source, error) { return &modelSource{w, id}, nil },
	}, modelStore{w}, w.LeaderStatus)
	w.f.Start()
}

func (w *world) stop() {
	w.f.Stop()
	w.f.Wait()
}

func (w *world) pass(d time.Duration) { wait.For(w.Context(), d) }

// with reads or changes the model.
func (w *world) with(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	do()
	close(w.changed)
	w.changed = make(chan struct{})
}

// call runs do after the delay of a request.
func (w *world) call(ctx context.Context, name string, do func() error) (err error) {
	w.mu.Lock()
	delay := time.Millisecond + w.slow[name]
	w.mu.Unlock()
	if !wait.For(ctx, delay) {
		return ctx.Err()
	}
	w.with(func() {
		if w.hook != nil {
			err = w.hook(name)
		}
		if err == nil {
			err = do()
		}
		if err == nil && w.hook != nil {
			err = w.hook(name + " done")
		}
	})
	return err
}

// failing makes each call of that name fail from now on.
func (w *world) failing(name string) {
	w.with(func() { w.hook = func(call string) error { return map[string]error{name: errDown}[call] } })
}

func (w *world) head() kv.Revision { return kv.Revision(len(w.history) + 1) }

func (w *world) at(rev kv.Revision) items {
	m := items{}
	for _, r := range w.history[:rev-1] {
		m.apply(r)
	}
	return m
}

func (w *world) put(keys ...string) { w.write([]byte("value"), keys...) }

// write makes a revision for each key, unless the source is fenced. A nil value deletes.
func (w *world) write(value []byte, keys ...string) {
	w.with(func() {
		if w.fence != 0 || w.retired {
			return
		}
		now := w.at(w.head())
		for _, key := range keys {
			it := now[key]
			it.Key, it.Value = key, value
			it.ModRevision = w.head() + 1
			it.Version++
			if it.Version == 1 {
				it.CreateRevision = it.ModRevision
			}
			r := role.Revision{Number: it.ModRevision, Changes: []kv.BackupEntry{{Item: it, Deleted: value == nil}}}
			w.history = append(w.history, r)
			now.apply(r)
		}
	})
}

func numbered(n int) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprint("key", i))
	}
	return keys
}

// apart calls do while the standby can't reach its source.
func (w *world) apart(do func()) {
	w.with(func() { w.down = true })
	w.pass(time.Second)
	do()
	w.with(func() { w.down = false })
	w.pass(3 * time.Second)
}

func (w *world) lead(leads bool) {
	w.with(func() {
		close(w.elected)
		w.deposed, w.elected = !leads, make(chan struct{})
	})
}

// request repeats a request of one second while it times out, like the command, for a minute at most.
func (w *world) request(do action) (err error) {
	for range 60 {
		ctx, cancel := context.WithTimeout(w.Context(), time.Second)
		err = do(ctx)
		cancel()
		if !errors.Is(err, kv.ErrTimeout) {
			break
		}
	}
	return err
}

func (w *world) follow(discard bool) error {
	return w.request(func(ctx context.Context) error {
		return w.f.Follow(ctx, kv.StandbySource{Kind: w.kind, Endpoints: []string{"model"}, Discard: discard})
	})
}

func (w *world) steps(steps ...kv.SwitchStep) error {
	for _, s := range steps {
		if err := w.request(func(ctx context.Context) error { return w.f.Switch(ctx, kv.Switch{Step: s}) }); err != nil {
			return err
		}
	}
	return nil
}

// switchOver takes all steps, and stops etcd in between.
func (w *world) switchOver() error {
	if err := w.steps(kv.SwitchCheck, kv.SwitchDrain); err != nil {
		return err
	}
	w.with(func() { w.down = w.kind == kv.SourceEtcd })
	return w.steps(kv.SwitchPromote)
}

func (w *world) ok(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) wantText(got, want string) {
	w.Helper()
	if !strings.Contains(got, want) || want == "" && got != "" {
		w.Fatalf("got %q, want %q", got, want)
	}
}

func (w *world) refused(err error, want string) {
	w.Helper()
	if !errors.Is(err, kv.ErrConflict) {
		w.Fatalf("got %v, want a conflict with %q", err, want)
	}
	w.wantText(err.Error(), want)
}

// want fails the test unless the model fulfils a condition.
func (w *world) want(what string, holds func() bool) {
	w.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if !holds() {
		w.Fatalf("want %s; revision %d of %d, fence %d, record %+v", what, w.rev, w.head(), w.fence, w.rec)
	}
}

func (w *world) equal() bool {
	return w.rev == w.head() && reflect.DeepEqual(w.data, w.at(w.rev)) &&
		reflect.DeepEqual(w.ownLeases, w.leases) && reflect.DeepEqual(w.ownSetup, w.setup)
}

// wantEqual demands a sound standby of a source that takes writes.
func (w *world) wantEqual() {
	w.Helper()
	w.wantText(w.f.Status().Problem+w.f.State().Warning, "")
	w.want("an equal standby", func() bool { return w.equal() && w.rec.Phase == kv.StandbyFollowing && w.fence == 0 })
}

func (w *world) ID(kv.SourceKind) string { return "standby" }

func (w *world) Endpoints() []string { return []string{"own"} }

func (w *world) Leads() (bool, <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.deposed, w.elected
}

func (w *world) LeaderStatus(context.Context) (kv.StandbyStatus, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.leaderStatus == nil {
		return kv.StandbyStatus{}, kv.ErrNoLeader
	}
	return *w.leaderStatus, nil
}

// listing is a kv.BackupFiles that ends with err.
type listing struct {
	header kv.BackupHeader
	rest   []kv.BackupEntry
	entry  *kv.BackupEntry
	err    error
}

func list(m items, rev kv.Revision, start string) *listing {
	l := &listing{header: kv.BackupHeader{Revision: rev, Keys: uint64(len(m))}}
	for _, key := range slices.Sorted(maps.Keys(m)) {
		if key >= start {
			l.rest = append(l.rest, kv.BackupEntry{Item: m[key]})
		}
	}
	return l
}

func (l *listing) Next() bool {
	if len(l.rest) == 0 {
		return false
	}
	l.entry, l.rest = &l.rest[0], l.rest[1:]
	return true
}

func (l *listing) Header() kv.BackupHeader       { return l.header }
func (l *listing) Entry() *kv.BackupEntry        { return l.entry }
func (l *listing) Err() error                    { return l.err }
func (l *listing) SHA256() (s [sha256.Size]byte) { return s }
func (l *listing) Close()                        {}

type modelSource struct {
	w  *world
	id string
}

func (s *modelSource) reach() error {
	switch {
	case s.w.down:
		return errDown
	case s.id != "" && s.id != s.w.id:
		return errors.New("another cluster responds")
	}
	return nil
}

// ask calls the source.
func ask[T any](ctx context.Context, s *modelSource, name string, do func(*world) (T, error)) (v T, err error) {
	err = s.w.call(ctx, name, func() (err error) {
		err = s.reach()
		if err == nil {
			v, err = do(s.w)
		}
		return err
	})
	return v, err
}

func (s *modelSource) Close() {}

func (s *modelSource) Head(ctx context.Context) (role.Head, error) {
	return ask(ctx, s, "head", func(w *world) (role.Head, error) {
		return role.Head{ClusterID: w.id, Revision: w.head(), Phase: w.phase}, nil
	})
}

func (s *modelSource) Look(ctx context.Context) role.Sight {
	head, err := s.Head(ctx)
	return role.Sight{ID: head.ClusterID, Alive: err == nil || errors.Is(err, kv.ErrForbidden)}
}

func (s *modelSource) Members(ctx context.Context, _ []string) ([]string, error) {
	return ask(ctx, s, "members", func(w *world) ([]string, error) { return slices.Clone(w.members), nil })
}

func (s *modelSource) Setup(ctx context.Context) (role.Setup, error) {
	return ask(ctx, s, "setup", func(w *world) (role.Setup, error) { return w.setup, nil })
}

func (s *modelSource) Leases(ctx context.Context) ([]kv.Lease, error) {
	return ask(ctx, s, "leases", func(w *world) ([]kv.Lease, error) { return w.leases, nil })
}

func (s *modelSource) Keys(ctx context.Context, rev kv.Revision, start string) (kv.Backup, error) {
	return ask(ctx, s, "keys", func(w *world) (kv.Backup, error) {
		if rev < w.oldest || rev > w.head() {
			return nil, role.ErrGap
		}
		l := list(w.at(rev), rev, start)
		if w.keepsFor != 0 && len(l.rest) > w.keepsFor {
			l.rest, l.err = l.rest[:w.keepsFor], role.ErrGap
		}
		return l, nil
	})
}

func (s *modelSource) Count(ctx context.Context, rev kv.Revision) (uint64, error) {
	return ask(ctx, s, "count", func(w *world) (uint64, error) {
		if rev < w.oldest || rev > w.head() {
			return 0, role.ErrGap
		}
		return uint64(len(w.at(rev))), nil
	})
}

func (s *modelSource) Copy(ctx context.Context) (kv.BackupFiles, error) {
	return ask(ctx, s, "copy", func(w *world) (kv.BackupFiles, error) { return list(w.at(w.head()), w.head(), ""), nil })
}

func (s *modelSource) Follow(ctx context.Context, after kv.Revision, do func(role.Revision) error) error {
	w := s.w
	err := w.call(ctx, "follow", s.reach)
	for err == nil {
		var next *role.Revision
		w.mu.Lock()
		changed := w.changed
		switch err = s.reach(); {
		case err != nil:
		case after < w.oldest:
			err = fmt.Errorf("%w: %w", role.ErrGap, &kv.Error{Code: kv.CodeCompacted, RestoredAt: w.restored})
		case after < w.head():
			next = new(w.history[after-1])
			after, w.sent = next.Number, next.Number
		}
		w.mu.Unlock()
		if next != nil {
			err = do(*next)
		} else if err == nil {
			select {
			case <-changed:
			case <-ctx.Done():
				err = ctx.Err()
			}
		}
	}
	return err
}

func (s *modelSource) CheckFence(ctx context.Context, f role.Fence) (role.Fence, error) {
	f.Members = "all"
	return ask(ctx, s, "check fence", func(*world) (role.Fence, error) { return f, nil })
}

func (s *modelSource) Fence(ctx context.Context, f role.Fence) (kv.Revision, error) {
	return ask(ctx, s, "fence", func(w *world) (kv.Revision, error) {
		if len(w.rec.Watches) == 0 && (f != w.rec.Fence || f.Members == "") {
			w.Errorf("the fence %+v is not the checked and recorded one", f)
		}
		w.fence = f.Number
		return w.head(), nil
	})
}

func (s *modelSource) Unfence(ctx context.Context, f role.Fence) error {
	_, err := ask(ctx, s, "unfence", func(w *world) (bool, error) {
		if w.retired {
			return false, role.ErrRetired
		}
		if w.fence <= f.Number {
			w.fence = 0
		}
		return true, nil
	})
	return err
}

func (s *modelSource) Retire(ctx context.Context, f role.Fence, final kv.Revision) error {
	w := s.w
	return w.call(ctx, "retire", func() error {
		switch {
		case w.down && w.kind == kv.SourceEtcd:
			return nil
		case w.down:
			return errDown
		case w.fence != f.Number:
			return role.ErrUnfenced
		case w.kind == kv.SourceEtcd:
			return role.ErrRunning
		case !w.retired && final != w.head():
			return kv.ErrConflict
		}
		w.retired = true
		return nil
	})
}

type modelStore struct{ *world }

func (s modelStore) propose(ctx context.Context, name string, version uint64, do func()) error {
	return s.call(ctx, name, func() error {
		if version != s.rec.Version {
			return kv.ErrConflict
		}
		do()
		return nil
	})
}

func (s modelStore) Record() (role.Record, kv.Revision, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rec, s.rev, s.changed
}

func (s modelStore) CatchUp(ctx context.Context) error { return ctx.Err() }

func (s modelStore) Change(ctx context.Context, r role.Record) error {
	return s.propose(ctx, "change", r.Version, func() {
		gone := s.retired || s.down && s.kind == kv.SourceEtcd
		if r.Phase == kv.StandbyNone && s.rec.IsStandby() && (!s.equal() || !gone) {
			s.Errorf("promoted at revision %d of %d; equal: %t, source gone: %t", s.rev, s.head(), s.equal(), gone)
		}
		r.Settle(s.rec, time.Now())
		r.Version++
		s.rec = r
	})
}

func (s modelStore) Compared(ctx context.Context, version uint64, c kv.StandbyComparison) error {
	return s.propose(ctx, "compared", version, func() { s.rec.Comparison = &c })
}

func (s modelStore) Force(ctx context.Context, version uint64) error {
	return s.propose(ctx, "force", version, func() {
		if s.forcesAsLevel4 {
			s.rec.Forced = time.Now()
		} else {
			s.rec.WatchOther(time.Now())
		}
		s.rec.Phase, s.rec.Version = kv.StandbyNone, version+1
	})
}

func (s modelStore) Copy(ctx context.Context, version uint64, from kv.BackupFiles) error {
	all := items{}
	for from.Next() {
		all[from.Entry().Item.Key] = from.Entry().Item
	}
	if err := from.Err(); err != nil {
		return err
	}
	return s.propose(ctx, "store copy", version, func() {
		if s.ownSetup.Access == nil {
			s.Error("the keys arrived before the users")
		}
		s.data, s.rev = all, from.Header().Revision
		s.rec.Copied = true
		s.copies++
	})
}

func (s modelStore) Replay(ctx context.Context, version uint64, revisions []role.Revision) error {
	return s.propose(ctx, "replay", version, func() {
		s.biggestBatch = max(s.biggestBatch, len(revisions))
		for _, r := range revisions {
			if r.Number > s.rev+1 || r.NewSetup && !reflect.DeepEqual(s.ownSetup, s.setup) {
				s.Errorf("revision %d came after %d, or before its setup", r.Number, s.rev)
			}
			if r.Number > s.rev {
				s.data.apply(r)
				s.rev = r.Number
			}
		}
	})
}

func (s modelStore) SetLeases(ctx context.Context, version uint64, all []kv.Lease) (kept kv.LeaseID, err error) {
	err = s.propose(ctx, "set leases", version, func() { s.ownLeases, kept = all, s.keptLease })
	return kept, err
}

func (s modelStore) SetSetup(ctx context.Context, version uint64, setup role.Setup) error {
	return s.propose(ctx, "set setup", version, func() { s.ownSetup = setup })
}

func (s modelStore) Keys(context.Context, string) (b kv.Backup, _ error) {
	s.with(func() {
		l := list(s.data, s.rev, "")
		b, l.header.Bytes = l, s.bytes
	})
	return b, nil
}

func (s modelStore) Item(key string) (found *kv.Item, _ error) {
	s.with(func() {
		if it, ok := s.data[key]; ok {
			found = &it
		}
	})
	return found, nil
}

func (s modelStore) AddResults(context.Context, uint64, []role.Result) error {
	return errors.New("the model's source has no idempotency keys")
}
