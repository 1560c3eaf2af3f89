package fsm

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
)

// leader is a machine that times its leases by a simulated clock.
type leader struct {
	*machine
	now, term uint64
}

func newLeader(t *testing.T) *leader {
	l := &leader{machine: newMachine(t), now: 1_000_000}
	l.elect()
	l.must(EncodeLevel(feature.Level2))
	return l
}

// elect begins the next term.
func (l *leader) elect() {
	l.term++
	l.timer.Now = func() uint64 { return l.now }
	l.TimeLeases(l.term)
}

func (l *leader) pass(d time.Duration) { l.now += uint64(d.Milliseconds()) }

// propose applies the commands as one entry of the current term and time.
func (l *leader) propose(cmds ...[]byte) []Result {
	l.entry(l.now, cmds...)
	l.log[len(l.log)-1].Term = l.term
	return l.ApplyBatch(l.log[len(l.log)-1:])[0]
}

func (l *leader) must(cmds ...[]byte) []Result {
	l.t.Helper()
	results := l.propose(cmds...)
	for i, r := range results {
		if r.Err != nil {
			l.t.Fatalf("command %d: %v", i, r.Err)
		}
	}
	return results
}

func (l *leader) ops(ops ...kv.Op) []byte {
	l.t.Helper()
	cmd, err := encodeTxn(kv.Txn{Then: ops}, 0)
	if err != nil {
		l.t.Fatal(err)
	}
	return cmd
}

func attach(key string, id kv.LeaseID) kv.Op {
	return kv.Op{Kind: kv.OpPut, Key: key, Value: []byte("1"), Lease: id}
}

func grantOf(id kv.LeaseID, ttl time.Duration) []byte { return command.EncodeGrant(id, 0, ttl, "") }

func (l *leader) ask(q LeaseQuestion) LeaseAnswer {
	l.t.Helper()
	questions := []LeaseQuestion{q}
	response, err := l.AnswerLeases(EncodeLeaseQuestions(questions))
	if err != nil {
		l.t.Fatal(err)
	}
	answers, err := DecodeLeaseAnswers(response, questions)
	if err != nil {
		l.t.Fatal(err)
	}
	return answers[0]
}

func (l *leader) renew(id kv.LeaseID) LeaseAnswer { return l.ask(LeaseQuestion{ID: id, Renew: true}) }

// decide returns the next expiry command, nil if there is none.
func (l *leader) decide() []byte {
	l.t.Helper()
	due, err := l.LeasesDue(l.t.Context())
	var d DueLeases
	if due && err == nil {
		d, err = l.ExpireLeases()
	}
	if err != nil {
		l.t.Fatal(err)
	}
	return d.Command
}

// live expires the leases that are due, and checks which ones are left.
func (l *leader) live(want ...kv.LeaseID) {
	l.t.Helper()
	for cmd := l.decide(); cmd != nil; cmd = l.decide() {
		l.must(cmd)
	}
	got, _, err := l.Leases(l.t.Context(), PermitAlways, 0, 10)
	if err != nil || !slices.Equal(got, want) || l.LeaseStats().Leases != uint64(len(want)) {
		l.t.Fatalf("at %d the leases are %v (%d, %v), want %v", l.now, got, l.LeaseStats().Leases, err, want)
	}
}

// endsAfter checks that the only lease lives for exactly d more.
func (l *leader) endsAfter(id kv.LeaseID, d time.Duration) {
	l.t.Helper()
	l.pass(d)
	l.live(id)
	l.pass(time.Millisecond)
	l.live()
}

func (l *leader) keysOf(id kv.LeaseID) (keys []string) {
	l.t.Helper()
	if _, err := l.LeaseKeys(id, func(key string) error { keys = append(keys, key); return nil }); err != nil {
		l.t.Fatal(err)
	}
	return keys
}

func TestOutdatedExpiryIsIgnored(t *testing.T) {
	t.Parallel()
	for name, meanwhile := range map[string]func(*leader){
		"new term":  (*leader).elect,
		"renewal":   func(l *leader) { l.must(EncodeRenew(7)) },
		"new grant": func(l *leader) { l.must(EncodeRevoke(7), grantOf(7, time.Hour)) },
	} {
		t.Run(name, func(t *testing.T) {
			l := newLeader(t)
			l.must(grantOf(7, time.Hour))
			l.pass(2 * time.Hour)
			cmd := l.decide()
			meanwhile(l)
			l.must(cmd)
			l.live(7)
		})
	}
}

func TestRestoredLeaseRunsOutFromTheSwitch(t *testing.T) {
	t.Parallel()
	l := newLeader(t)
	l.must(grantOf(7, time.Second), grantOf(8, time.Second))
	load := NewRestoreLoad(1, 0, 0)
	if err := load.Add(&kv.BackupEntry{Item: kv.Item{Key: "a", Lease: 7, Version: 1}, LeaseTTL: 5 * time.Second}); err != nil {
		t.Fatal(err)
	}
	l.must(EncodeRestoreBegin(1, 0), load.Command())
	l.pass(10 * time.Second)
	old := l.decide()
	l.must(encodeSwitch(1, 1, 0, [32]byte{1}), old)
	for _, err := range []error{l.renew(7).Err, l.renew(8).Err, l.propose(EncodeRenew(7))[0].Err} {
		if kv.AsError(err).Reason != kv.ReasonNoLease {
			t.Errorf("renewal: %v", err)
		}
	}
	l.endsAfter(7, 5*time.Second)
	if _, err := l.Trim(t.Context()); err != nil {
		t.Fatal(err)
	}
	if text := l.printKeys(); strings.Contains(text, "of set 0") {
		t.Errorf("the replaced data set is left:\n%s", text)
	}
}

func (l *leader) printKeys() string {
	l.t.Helper()
	var text strings.Builder
	if err := l.reading(func(im *mvcc.Image) error { return PrintKeys(&text, im.Reader) }); err != nil {
		l.t.Fatal(err)
	}
	return text.String()
}

func TestLeaseEndDeletesItsKeysInOneRevision(t *testing.T) {
	t.Parallel()
	l := newLeader(t)
	l.must(grantOf(7, time.Hour), grantOf(-1, time.Second), l.ops(attach("e", 7), attach("moved", 7), attach("detached", 7), attach("c", 7), attach("z", -1)))
	if text := l.printKeys(); !strings.Contains(text, `lease 0000000000000007 of set 0 has key "c"`) || strings.Contains(text, "cannot be read") {
		t.Error(text)
	}
	l.checkDigest()
	// The revocation shares a commit with changes that the stored index lacks.
	l.must(l.ops(attach("d", 7), attach("moved", -1), put("detached", "2"), kv.Op{Kind: kv.OpIncr, Key: "e", By: 1}), EncodeRevoke(7))
	if got := l.keysOf(-1); !slices.Equal(got, []string{"moved", "z"}) || l.keysOf(7) != nil {
		t.Errorf("keys %q and %q", got, l.keysOf(7))
	}
	l.checkDigest()
	l.endsAfter(-1, time.Second)
	var got []string
	for w := watchFrom(t, l.machine, 4); len(got) < 5; {
		for _, e := range next(t, w).Events {
			got = append(got, fmt.Sprint(e.Revision, " ", e.Type, " ", e.Item.Key))
		}
	}
	if want := []string{"4 delete c", "4 delete d", "4 delete e", "5 expire moved", "5 expire z"}; !slices.Equal(got, want) || l.Info().Keys != 1 {
		t.Errorf("events %q, want %q; %d keys", got, want, l.Info().Keys)
	}
}

func TestOneTokenLeavesLeasesForOthers(t *testing.T) {
	t.Parallel()
	l := newLeader(t)
	l.timer.MaxOwned = 2
	l.must(command.EncodeGrant(4, 0, time.Hour, ""))
	l.must(command.EncodeGrant(5, 0, time.Hour, ""))
	l.must(command.EncodeGrant(6, 0, time.Hour, "a"))
	admits := func(owner string, want error) {
		t.Helper()
		if _, err := l.LeaseCommand(command.EncodeGrant(0, 1, time.Hour, owner)); !errors.Is(err, want) {
			t.Errorf("grant to %q: %v, want %v", owner, err, want)
		}
	}
	l.must(command.EncodeGrant(7, 0, time.Hour, "a"))
	l.must(EncodeRenew(7))
	admits("a", kv.ErrQuotaExceeded)
	admits("b", nil)
	admits("", nil)
	l.must(EncodeRevoke(7))
	admits("a", nil)
}

func TestLeaseWithoutOwnerOutlivesEnablingTokens(t *testing.T) {
	t.Parallel()
	l := newLeader(t)
	l.must(grantOf(7, time.Minute), l.ops(attach("app/a", 7)))
	login := func(p kv.Policy) Permit {
		token := kv.Token{Name: p.Name, Policy: p.Name, Hash: kv.HashToken(p.Name)}
		l.must(EncodeAccess(kv.AccessChange{Enable: p.Cluster != nil, SetPolicy: &p, SetToken: &token}))
		return l.Access().Permit(token)
	}
	login(kv.Policy{Name: "admin", Cluster: []kv.Permission{kv.PermissionAuth}})
	for _, c := range []struct {
		prefix          string
		right           kv.Permission
		renews, revokes bool
	}{
		{"app/", kv.PermissionRead, false, false},
		{"other/", kv.PermissionWrite, true, false},
		{"app/", kv.PermissionWrite, true, true},
	} {
		permit := login(kv.Policy{Name: "user", Rules: []kv.Rule{{Prefix: c.prefix, Rights: []kv.Permission{c.right}}}})
		renewal := l.ask(LeaseQuestion{ID: 7, Permit: permit, Renew: true}).Err
		revocation := l.propose(command.EncodePermitted(permit, EncodeRevoke(7)))[0].Err
		if (renewal == nil) != c.renews || (revocation == nil) != c.revokes || (l.Info().Keys == 0) != c.revokes {
			t.Errorf("%+v: renewal %v, revocation %v, %d keys", c, renewal, revocation, l.Info().Keys)
		}
	}
}

func TestGrant(t *testing.T) {
	t.Parallel()
	l := newLeader(t)
	id := func(cmd []byte) kv.LeaseID { return kv.LeaseID(l.must(cmd)[0].Txn.Ops[0].Number) }
	first := id(command.EncodeGrant(0, 5, time.Second, "a"))
	retried := id(command.EncodeGrant(0, 5, time.Second, "a"))
	other := id(command.EncodeGrant(0, 5, time.Second, "b"))
	if first < 1<<62 || retried != first || other != first+1 {
		t.Errorf("ids %s, %s, %s", first, retried, other)
	}
	if r := l.propose(grantOf(first, time.Second))[0]; r.Err == nil || r.Err.Reason != kv.ReasonLeaseExists || r.Txn.Revision != mvcc.FirstRevision {
		t.Errorf("%+v", r)
	}
	for _, cmd := range [][]byte{grantOf(7, time.Second), EncodeRevoke(7)} {
		cmd = command.EncodeOnce(kv.Idempotency{Key: string(cmd)}, 0, cmd)
		if r := l.must(cmd, cmd); r[0].Txn.Replayed || !r[1].Txn.Replayed || command.Level(cmd) != feature.Level2 {
			t.Errorf("%+v", r)
		}
	}
	for _, cmd := range [][]byte{grantOf(7, time.Second-time.Millisecond), grantOf(7, kv.MaxLeaseTTL+1), EncodeRevoke(7)[:5], command.EndLeases{}.Encode()} {
		if _, err := command.Check(cmd); err == nil {
			t.Errorf("another node may forward %s", command.Describe(cmd))
		}
	}
}

func TestLeaseLimits(t *testing.T) {
	t.Parallel()
	l := newLeader(t)
	l.must(grantOf(7, time.Hour), grantOf(8, time.Hour), l.ops(attach("a", 7)))
	b, err := l.newBatch()
	if err != nil {
		t.Fatal(err)
	}
	table := &b.view.leases // pretend that it is nearly full
	many, _ := table.Slot(7)
	long, _ := table.Slot(8)
	many.Cur.Keys, long.Cur.KeyBytes, table.Added = kv.MaxLeaseKeys, kv.MaxLeaseKeyBytes-1, mvcc.MaxLeases-3
	defer b.close()
	for i, c := range []struct {
		cmd  []byte
		want kv.Code
	}{
		{l.ops(attach("b", 7)), kv.CodeTooLarge},
		{l.ops(attach("a", 7)), ""},
		{l.ops(attach("b", 7), del("a")), ""},
		{l.ops(attach("cc", 8)), kv.CodeTooLarge},
		{l.ops(attach("c", 8)), ""},
		{l.ops(attach("d", 9), del("d")), kv.CodeNotFound},
		{EncodeSettings(kv.SettingsChange{MaxRevisionKeys: new(uint64(command.HeldShare * (kv.MaxLeaseKeys + 1)))}), ""},
		{l.ops(attach("e", 7), attach("ff", 8)), ""},
		{l.ops(attach("g", 7)), kv.CodeTooLarge},
		{grantOf(9, time.Hour), ""},
		{grantOf(10, time.Hour), kv.CodeQuotaExceeded},
	} {
		if r, err := b.applyCommand(c.cmd, true); err != nil || (r.Err == nil) != (c.want == "") || r.Err != nil && r.Err.Code != c.want {
			t.Errorf("case %d: %v, %v, want %q", i, r.Err, err, c.want)
		}
	}
}
