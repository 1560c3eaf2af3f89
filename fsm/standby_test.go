package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/access"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
)

var testSource = kv.StandbySource{Kind: kv.SourceSett, Endpoints: []string{"http://a:1"}, Token: "hush"}

// newPaired returns an empty leader at the level of standbys.
func newPaired(t *testing.T) *leader {
	l := newLeader(t)
	l.must(EncodeLevel(feature.Level4))
	return l
}

// newStandby returns a standby that has copied the entries at revision 10.
func newStandby(t *testing.T, entries ...kv.BackupEntry) *leader {
	l := newPaired(t)
	l.enterPhases(kv.StandbyFollowing)
	l.must(l.copyOf(10, entries...)...)
	return l
}

func (l *leader) stepOf(step byte, body []byte) []byte {
	return command.Standby{Step: step, Version: l.metadata.role.Version}.Encode(body)
}

// phaseOf returns the command that enters a phase, for a source that was fenced at the revision final.
func (l *leader) phaseOf(phase kv.StandbyPhase, final kv.Revision) []byte {
	r, _, _ := l.Standby()
	r.Copied = r.Copied || r.Phase == kv.StandbyFenced
	r.Phase, r.Final = phase, final
	r.Source, r.SourceID = testSource, "other"
	return l.stepOf(command.StandbyChange, codec.EncodeJSON(r))
}

func (l *leader) enterPhases(phases ...kv.StandbyPhase) {
	l.t.Helper()
	for _, phase := range phases {
		l.must(l.phaseOf(phase, l.state.Rev))
	}
}

func (l *leader) promote() {
	l.t.Helper()
	l.enterPhases(kv.StandbyDraining, kv.StandbyDrained, kv.StandbyPromoting, kv.StandbyNone)
}

func (l *leader) copyOf(rev kv.Revision, entries ...kv.BackupEntry) (cmds [][]byte) {
	id := l.state.Index
	load := NewRestoreLoad(id, 0, 0)
	load.Exact = true
	for _, e := range entries {
		check.Must(l.t, load.Add(&e))
	}
	for _, cmd := range [][]byte{EncodeRestoreBegin(id, 0), load.Command(), encodeExact(id, 1, rev, [32]byte{})} {
		cmds = append(cmds, l.stepOf(command.StandbyCopy, command.BodyOf(cmd)))
	}
	return cmds
}

func (l *leader) replayOf(revisions ...role.Revision) (body []byte) {
	for _, r := range revisions {
		var err error
		body, err = command.AppendRevision(body, &r)
		check.Must(l.t, err)
	}
	return l.stepOf(command.StandbyReplay, body)
}

func (l *leader) rejects(code kv.Code, cmds ...[]byte) {
	l.t.Helper()
	for i, r := range l.propose(cmds...) {
		if r.Err == nil || r.Err.Code != code {
			l.t.Fatalf("phase %q: %s: %v, want %s", l.StandbyPhase(), command.Describe(cmds[i]), r.Err, code)
		}
	}
}

// sourceKey returns a key that has changed in each revision from create to mod.
func sourceKey(key string, create, mod kv.Revision) kv.BackupEntry {
	return kv.BackupEntry{Item: kv.Item{
		Key: key, Value: []byte("v"), CreateRevision: create, ModRevision: mod, Version: uint64(mod-create) + 1,
	}}
}

func leasedKey(key string, rev kv.Revision, id kv.LeaseID, ttl time.Duration) kv.BackupEntry {
	e := sourceKey(key, rev, rev)
	e.Item.Lease, e.LeaseTTL = id, ttl
	return e
}

func deletedKey(key string) kv.BackupEntry {
	return kv.BackupEntry{Item: kv.Item{Key: key}, Deleted: true}
}

func revisionOf(number kv.Revision, changes ...kv.BackupEntry) role.Revision {
	return role.Revision{Number: number, Changes: changes}
}

func TestEveryPhaseRejectsWrites(t *testing.T) {
	t.Parallel()
	l := newPaired(t)
	l.must(grantOf(7, time.Hour), l.ops(put("a", "1")))
	for _, phase := range []kv.StandbyPhase{
		kv.StandbyFenced, kv.StandbyFollowing, kv.StandbyDraining, kv.StandbyDrained, kv.StandbyPromoting,
		kv.StandbyAborting,
	} {
		l.enterPhases(phase)
		l.rejects(kv.CodeStandby, l.ops(put("b", "1")), grantOf(8, time.Hour), EncodeRenew(7), EncodeRevoke(7),
			l.ops(del("a"), kv.Op{Kind: kv.OpRange, Query: &kv.Query{Revision: 2}}), EncodeErase(),
			EncodeRestoreBegin(1, 0), EncodeSettings(kv.SettingsChange{}), command.EncodeQuota(kv.DirectoryQuota{}))
		l.must(command.EncodePin(2, time.Hour), EncodeCompact(2), EncodeMember(roster.MemberRecord{ServerID: "s"}))
	}
}

func TestFenceKeepsOutcomesHonest(t *testing.T) {
	t.Parallel()
	l := newPaired(t)
	once := func(key string) []byte { return command.EncodeOnce(kv.Idempotency{Key: key}, 0, l.ops(put(key, "1"))) }
	l.must(once("before"), EncodeRestoreBegin(1, 0))
	l.enterPhases(kv.StandbyFenced)
	if r := l.must(once("before"))[0]; !r.Txn.Replayed {
		t.Errorf("the retry of an applied write: %+v", r)
	}
	finish := encodeSwitch(1, 0, 1, [32]byte{})
	l.rejects(kv.CodeStandby, once("during"), finish, EncodeAccess(kv.AccessChange{DropToken: "t"}))
	l.enterPhases(kv.StandbyNone)
	l.must(once("during"))
	l.rejects(kv.CodeConflict, finish)
}

func TestNoRenewalBehindTheFence(t *testing.T) {
	t.Parallel()
	l := newPaired(t)
	l.must(grantOf(7, time.Minute))
	l.enterPhases(kv.StandbyFenced)
	if a := l.renew(7); !errors.Is(a.Err, kv.ErrStandby) || !strings.Contains(a.Err.Error(), "http://a:1") {
		t.Errorf("a renewal: %+v", a)
	}
	l.enterPhases(kv.StandbyNone)
	check.Must(t, l.renew(7).Err)
}

func TestLateExpiryDoesNotEndAResumedLease(t *testing.T) {
	t.Parallel()
	l := newPaired(t)
	l.must(grantOf(7, time.Minute))
	l.pass(time.Hour)
	late := l.decide()
	l.enterPhases(kv.StandbyFenced, kv.StandbyNone)
	l.must(late)
	l.endsAfter(7, time.Minute)
}

func TestNothingExpiresUntilThePromotion(t *testing.T) {
	t.Parallel()
	due := sourceKey("due", 5, 5)
	due.Item.ExpiresAt = codec.TimeOf(1)
	l := newStandby(t, due, leasedKey("leased", 6, 7, time.Hour))
	l.pass(2 * time.Hour)
	l.must(EncodeExpire(10))
	_, proposes, err := l.NextExpiry()
	if err != nil || proposes || l.decide() != nil || l.Info().Keys != 2 {
		t.Fatalf("%d keys, expiry proposed: %t, %v", l.Info().Keys, proposes, err)
	}
	if err := l.ask(LeaseQuestion{ID: 7}).Err; !errors.Is(err, kv.ErrStandby) {
		t.Errorf("a standby has told the time that a lease has left: %v", err)
	}
	l.promote()
	l.must(EncodeExpire(10))
	l.restart()
	l.elect()
	l.endsAfter(7, time.Hour)
	if n := l.Info().Keys; n != 0 {
		t.Errorf("%d keys are left", n)
	}
}

func TestNoPromotionBeforeTheDrain(t *testing.T) {
	t.Parallel()
	l := newStandby(t)
	l.rejects(kv.CodeConflict, l.phaseOf(kv.StandbyNone, 10), l.phaseOf(kv.StandbyDrained, 10))
	deposed := l.replayOf(revisionOf(11))
	l.enterPhases(kv.StandbyDraining)
	l.rejects(kv.CodeConflict, deposed, l.phaseOf(kv.StandbyNone, 10), l.phaseOf(kv.StandbyPromoting, 10),
		l.phaseOf(kv.StandbyDrained, 11))
	l.enterPhases(kv.StandbyAborting)
	l.rejects(kv.CodeConflict, l.phaseOf(kv.StandbyPromoting, 10))
	l.enterPhases(kv.StandbyFollowing, kv.StandbyDraining, kv.StandbyDrained)
	l.rejects(kv.CodeConflict, l.replayOf(revisionOf(11)), l.phaseOf(kv.StandbyNone, 10))
	l.enterPhases(kv.StandbyAborting, kv.StandbyPromoting, kv.StandbyNone)
	l.must(l.ops(put("a", "1")))
	if r, rev, _ := l.Standby(); rev != 11 || r.SourceID != "other" || r.Source.Token != "" {
		t.Errorf("at revision %d the record is %+v", rev, r)
	}
}

func TestOnlyAnEmptyClusterFollows(t *testing.T) {
	t.Parallel()
	l := newPaired(t)
	l.must(grantOf(7, time.Hour))
	l.rejects(kv.CodeConflict, l.phaseOf(kv.StandbyFollowing, 0))
	l.must(EncodeRevoke(7), l.ops(put("a", "1")), l.ops(del("a")))
	l.rejects(kv.CodeConflict, l.phaseOf(kv.StandbyFollowing, 0))
}

func TestReadsFailUntilTheFirstCopy(t *testing.T) {
	t.Parallel()
	l := newPaired(t)
	l.enterPhases(kv.StandbyFollowing)
	_, _, get := l.Get("a", 0)
	_, watch := l.Watch(kv.Watch{})
	_, _, _, usage := l.Usage(request.UsageQuery{})
	for _, err := range []error{get, watch, usage} {
		if !errors.Is(err, kv.ErrNotReady) {
			t.Fatal(get, watch, usage)
		}
	}
	l.rejects(kv.CodeConflict, l.phaseOf(kv.StandbyDraining, 1))
	l.rejects(kv.CodeCompacted, l.replayOf(revisionOf(2)))
	l.must(l.copyOf(5)[0]) // its leader dies
	l.must(l.copyOf(1)...)
	l.must(l.replayOf(revisionOf(2, sourceKey("a", 2, 2))))
	_, _, get = l.Get("a", 0)
	check.Must(t, get, l.Scrub(t.Context()))
}

func TestReplayRejectsWhatDoesNotContinue(t *testing.T) {
	t.Parallel()
	l := newStandby(t, sourceKey("a", 10, 10))
	before, fresh := l.Digest(), sourceKey("b", 11, 11)
	version, created := sourceKey("a", 10, 11), sourceKey("a", 10, 11)
	version.Item.Version, created.Item.CreateRevision = 3, 9
	for _, r := range []role.Revision{
		revisionOf(12, deletedKey("a")), revisionOf(12), revisionOf(11, fresh, deletedKey("absent")),
		revisionOf(11, fresh, version), revisionOf(11, created), revisionOf(11, fresh, fresh),
		revisionOf(11, sourceKey("a", 11, 11)),
	} {
		l.rejects(kv.CodeCompacted, l.replayOf(r))
	}
	if after := l.Digest(); after != before {
		t.Errorf("the digest went from %+v to %+v", before, after)
	}
}

func TestReplayMakesOrdinaryHistory(t *testing.T) {
	t.Parallel()
	l := newStandby(t)
	l.must(l.stepOf(command.StandbyQuota,
		command.BodyOf(command.EncodeQuota(kv.DirectoryQuota{Quota: kv.Quota{Keys: 1}}))))
	live := watchFrom(t, l.machine, 11)
	big := leasedKey("big", 11, 7, 0)
	big.Item.Value = make([]byte, 2*mvcc.PieceBytes)
	first, last := revisionOf(11, big, sourceKey("a", 11, 11)), revisionOf(13, deletedKey("a"))
	first.By, last.Expired = kv.Attribution{Time: codec.TimeOf(l.now + 5), Author: "ann", Cause: kv.CauseUndo}, true
	l.pass(time.Hour)
	l.must(l.replayOf(first), l.replayOf(first, revisionOf(12), last, revisionOf(14)))
	for _, w := range []*Watcher{live, watchFrom(t, l.machine, 11)} {
		var events []*kv.Event
		for len(events) < 3 {
			events = append(events, next(t, w).Events...)
		}
		check.Must(t, l.Attribute(events, true))
		if *events[0].Attribution != first.By || events[2].Type != kv.EventExpire || events[2].Revision != 13 {
			t.Errorf("the first event is by %+v, and the last one is %+v", events[0].Attribution, events[2])
		}
	}
	l.restart()
	l.checkDigest()
	rev, err := l.RevisionAt(first.By.Time)
	check.Must(t, err, l.Scrub(t.Context()))
	if keys := l.keysOf(7); rev != 11 || !slices.Equal(keys, []string{"big"}) {
		t.Errorf("the source's time has the revision %d, and the lease the keys %q", rev, keys)
	}
	j, _, err := l.Journal(10, "n1")
	check.Must(t, err)
	defer j.Close()
	if j.Header().Revision != 14 || j.Manifest.Ticks[1].Millis != l.now {
		t.Errorf("the journal is %+v with the ticks %v", j.Header(), j.Manifest.Ticks)
	}
}

func TestCopyAtTheSameRevisionEndsReadsOfTheOldData(t *testing.T) {
	t.Parallel()
	l := newStandby(t, sourceKey("wrong", 5, 5))
	w := watchFrom(t, l.machine, 11)
	scan, err := l.Scan(kv.Scan{}, 0)
	check.Must(t, err)
	defer scan.Close()
	l.must(l.copyOf(10, sourceKey("right", 5, 5))...)
	_, _, err = l.Get("right", 0)
	check.Must(t, err, l.Scrub(t.Context()))
	scan.opened = time.Time{} // it continues in the newest commit
	if scan.Next() || !errors.Is(scan.Err(), kv.ErrCompacted) {
		t.Errorf("the scan goes on: %v", scan.Err())
	}
	if b := next(t, w); !b.Restored || len(l.Digests()) != 0 || l.Info().ReplacedBytes != 0 {
		t.Errorf("the watch got %+v; digests %v, %+v", b, l.Digests(), l.Info())
	}
	older := l.copyOf(9)
	l.must(older[:2]...)
	l.rejects(kv.CodeConflict, older[2])
}

func TestCopyAtTheSameRevisionKeepsTheOldData(t *testing.T) {
	t.Parallel()
	l := newStandby(t, sourceKey("old", 5, 5))
	l.must(EncodeLevel(feature.KeptCopies))
	l.must(l.copyOf(10, sourceKey("new", 5, 5))...)
	_, err := l.Trim(t.Context())
	check.Must(t, err, l.Scrub(t.Context()))
	b, err := l.BackupOfReplaced(10, "n1", nil)
	check.Must(t, err)
	defer b.Close()
	if !b.Next() || b.Entry().Item.Key != "old" || b.Next() || b.Err() != nil {
		t.Errorf("the kept copy is not the old key: %v", b.Err())
	}
	page, err := l.Changes(kv.ChangesQuery{Limit: 1}, func(string) bool { return true }, nil)
	if err != nil || page.Next != 0 {
		t.Errorf("the list of changes does not end: %+v, %v", page, err)
	}
	l.must(l.stepOf(command.StandbyErase, []byte{10}))
	if rev := l.LastReplaced(); rev != 0 {
		t.Errorf("an erasure has kept the data of revision %d", rev)
	}
}

func TestCopyAtTheSameRevisionEndsChainsOfBackups(t *testing.T) {
	t.Parallel()
	l := newStandby(t, sourceKey("wrong", 5, 5))
	saved, _, err := l.Journal(10, "n1")
	check.Must(t, err)
	saved.Close()
	l.pass(time.Second)
	l.must(l.copyOf(10, sourceKey("right", 5, 5))...)
	later, _, err := l.Journal(10, "n1")
	check.Must(t, err)
	later.Close()
	if m := later.Manifest; m.Continues(10, saved.Manifest.Time) || !m.Continues(10, m.Time) {
		t.Errorf("the journal must continue only a backup of the new copy: %v", m.Ticks)
	}
	b, err := l.Backup(kv.BackupQuery{Since: 10}, "n1")
	if err == nil {
		b.Close()
	}
	if !errors.Is(err, kv.ErrCompacted) {
		t.Errorf("an incremental backup: %v", err)
	}
}

func TestForceRaisesTheRevisionAndLetsLeasesRunOut(t *testing.T) {
	t.Parallel()
	l := newStandby(t, leasedKey("lock", 5, 7, time.Hour))
	l.must(l.stepOf(command.StandbyForce, []byte{0}), grantOf(8, 2*time.Hour))
	l.rejects(kv.CodeNotFound, EncodeRenew(7), l.ops(attach("more", 7)))
	if a := l.renew(7); !errors.Is(a.Err, kv.ErrNotFound) || a.Revision != 10+lostRevisions {
		t.Errorf("a renewal: %+v", a)
	}
	l.enterPhases(kv.StandbyFenced)
	l.must(l.stepOf(command.StandbyForce, []byte{0})) // a source lacks nothing
	l.pass(time.Hour)
	l.live(7, 8)
	l.pass(time.Millisecond)
	l.live(8)
	if info := l.Info(); info.Keys != 0 || info.Revision != 11+lostRevisions {
		t.Errorf("%+v", info)
	}
}

func TestWatchAndRevocationAfterForceNeedTheirLevel(t *testing.T) {
	t.Parallel()
	for _, level := range []uint64{feature.Level4, feature.Watches} {
		l := newStandby(t, leasedKey("lock", 5, 7, time.Hour))
		l.must(EncodeLevel(level), l.stepOf(command.StandbyForce, []byte{0}))
		r, _, _ := l.Standby()
		change := l.stepOf(command.StandbyChange, codec.EncodeJSON(r))
		text := command.Describe(change)
		if r.Watched()[0].Source.Token != "hush" || strings.Contains(text, "hush") {
			t.Errorf("at level %d the record is %s", level, text)
		}
		if level == feature.Level4 {
			l.rejects(kv.CodeNotFound, EncodeRevoke(7))
		} else {
			l.must(EncodeRevoke(7))
			l.live()
		}
	}
}

func TestRecordSurvivesSnapshotsAndRecovery(t *testing.T) {
	t.Parallel()
	l, other := newStandby(t), newMachine(t)
	_, _, changed := other.Standby()
	l.enterPhases(kv.StandbyDraining, kv.StandbyDrained, kv.StandbyPromoting)
	l.must(EncodeRecover("new"))
	l.snapshot()
	check.Must(t, other.receive(l.machine))
	<-changed
	other.restart()
	if r, rev, _ := other.Standby(); r.Phase != kv.StandbyPromoting || r.Source.Token != "hush" || rev != 10 {
		t.Errorf("at revision %d the record is %+v", rev, r)
	}
	l.enterPhases(kv.StandbyNone)
	if rev := l.Info().Revision; rev != 10+lostRevisions {
		t.Errorf("the lost nodes may have taken writes, but the revision is %d", rev)
	}
}

func TestStandbyCommandsAreGolden(t *testing.T) {
	t.Parallel()
	l := newPaired(t)
	var out []byte
	apply := func(cmds ...[]byte) {
		for _, cmd := range cmds {
			if _, err := command.Check(cmd); err != nil {
				t.Errorf("%s: %v", command.Describe(cmd), err)
			}
			out = fmt.Appendf(out, "%s\n%x\n", command.Describe(cmd), cmd)
			l.must(cmd)
		}
	}
	apply(l.phaseOf(kv.StandbyFollowing, 0))
	apply(l.copyOf(10, sourceKey("a", 5, 5))...)
	r := revisionOf(11, deletedKey("a"), leasedKey("b", 11, 7, time.Hour))
	r.By = kv.Attribution{Time: codec.TimeOf(l.now + 1), Author: "ann"}
	l.pass(time.Second)
	mirror := access.Mirror{Revision: 1, Policies: []access.Mirrored[kv.Policy]{{Entry: kv.Policy{Name: "p"}}}}
	apply(l.replayOf(r, revisionOf(12)),
		l.stepOf(command.StandbyLeases, command.AppendLease(nil, kv.Lease{ID: 7, TTL: time.Minute, Owner: "ann"})),
		l.stepOf(command.StandbyAccess, codec.EncodeJSON(mirror)),
		l.stepOf(command.StandbySettings, codec.EncodeJSON(kv.ClusterSettings{MaxKeyBytes: 100})),
		l.stepOf(command.StandbyQuota, []byte("\x01\x02q/")),
		l.stepOf(command.StandbyCompared, codec.EncodeJSON(kv.StandbyComparison{Revision: 12, Keys: 1})))
	check.Must(t, l.reading(func(im *mvcc.Image) error {
		block, _, blockErr := im.Reader.Get(im.State.Set.BlockKey(11, 0))
		stored, _, roleErr := im.Reader.Get(mvcc.MetadataKey(metaStandby))
		text, err := describe(mvcc.MetadataKey(metaStandby), stored)
		out = fmt.Appendf(out, "%s\nblock %x\n", text, block)
		return errors.Join(blockErr, roleErr, err)
	}))
	apply(l.stepOf(command.StandbyForce, []byte{99}))
	checkGolden(t, "standby.golden", out)
	if bytes.Contains(out, []byte(testSource.Token)) {
		t.Error("a description has the source's token")
	}
}

// standbyJSON is the part of loggedAsJSON for standbys.
func standbyJSON() []any {
	source := kv.StandbySource{
		Kind: kv.SourceEtcd, Endpoints: []string{"e"}, CA: "a", Cert: "c", Key: "k", User: "u", Password: "p", Token: "t",
		Discard: true, Replace: true,
	}
	fence := role.Fence{Standby: "s", Number: 1, Back: &testSource, Members: "m"}
	comparison := kv.StandbyComparison{Time: codec.TimeOf(1), Revision: 2, Keys: 3, Difference: "d"}
	features := kv.NodeFeatures{EtcdAPI: true, CertLogin: true, TLS: true, Encrypted: true}
	traits := role.Traits{Features: &features, Closed: true, NeedsCertificate: true, Backups: true, EncryptedBackups: true}
	traits.DiskFull = true
	record := role.Record{
		Version: 1, Phase: kv.StandbyDrained, Source: testSource, SourceID: "i", Copied: true, Fence: fence, Final: 2,
		Traits: &traits,
		Fences: map[string]uint64{"s": 1}, Comparison: &comparison, Stopped: "s", Recopy: true, Failure: "f",
		NeedsCertificate: true, LockedOut: true, Forced: codec.TimeOf(1), Fork: kv.StandbyFork{Common: 1, Resumed: 2},
	}
	watch := role.Watch{ID: "o", Source: testSource, Since: codec.TimeOf(1), Fence: 2}
	record.Members, record.Watches = []string{"m"}, []role.Watch{watch}
	record.Siblings = []role.Standby{{ID: "n", Endpoints: []string{"e"}}}
	record.Standbys = record.Siblings
	record.Enrolled, record.Unconfirmed = true, true
	record.Restored, record.Vouched = true, true
	record.Active = true
	resumed := mvcc.Resumption{At: [2]uint64{1, 2}, Clock: 3, Forced: [2]uint64{4, 5}}
	policy := access.Mirrored[kv.Policy]{Entry: kv.Policy{Name: "p"}, Own: true}
	return []any{
		source, fence, comparison, record, watch, resumed, policy, features, traits, record.Siblings[0],
		roleState{
			Record: role.Record{Version: 1}, Blank: true, Recopied: 2, Recovered: true, Resumed: resumed,
			Revoked: []uint64{6},
		},
		access.Mirror{
			Revision: 1, DropTokens: []string{"t"}, DropPolicies: []string{"p"}, Closed: true,
			Policies: []access.Mirrored[kv.Policy]{policy}, Tokens: []access.Mirrored[kv.Token]{{}},
		},
	}
}
