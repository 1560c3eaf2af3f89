package schedule

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/internal/manifest"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/archive"
	"github.com/settkv/sett/test/check"
)

// world is a cluster of two nodes on a false clock, and its target. Each revision after the first puts its time to one of some keys.
type world struct {
	t       *testing.T
	target  *flaky
	secret  *backup.Secret
	nodes   [2]*Schedule
	leading [2]atomic.Bool
	down    atomic.Bool // the target
	hook    atomic.Pointer[func(op string) error]

	mu     sync.Mutex
	times  []time.Time // of the revisions from 1 on
	oldest kv.Revision
	closed bool
	// The size of the data, and of each revision.
	dataBytes, revisionBytes uint64
}

const (
	testPublicKey  = "age1snhsfh7ynp8gjl53v8rcp2jpcs42wxlqk402tvdc7wqkvfu0a5wqz5uhma"
	testPrivateKey = "AGE-SECRET-KEY-18UFJ875CWQ3XZSYA2GWC7UNQDGFSSHT44U9YTZ0JH78HCKD78ZLQKCRDXE"
)

// inWorlds runs a test with plain files and with encrypted ones, after the first backup.
func inWorlds(t *testing.T, test func(*testing.T, *world)) {
	for _, encrypted := range []bool{false, true} {
		t.Run(fmt.Sprint("encrypted=", encrypted), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := &world{t: t, times: []time.Time{time.Now()}, target: &flaky{files: map[string][]byte{}}}
				w.target.fault = func(_ context.Context, op string) error {
					if hook := w.hook.Load(); hook != nil {
						return (*hook)(op)
					}
					if w.down.Load() {
						return errors.New("the target is down")
					}
					return nil
				}
				cfg := config(w.target, io.Discard)
				cfg.ChangesInterval, cfg.Keep = 5*time.Second, 2
				if encrypted {
					public := keysOf(t, testPublicKey)
					cfg.Keys, w.secret = func() *backup.Secret { return public }, keysOf(t, testPrivateKey)
				}
				w.leading[0].Store(true)
				for i := range w.nodes {
					cfg.Store, cfg.History = member{node{uint64(i)}, w}, member{node{uint64(i)}, w}
					w.nodes[i] = Open(cfg)
					defer w.nodes[i].Close()
				}
				pass(2 * time.Second)
				test(t, w)
			})
		})
	}
}

func keysOf(t *testing.T, text string) *backup.Secret {
	keys, err := backup.ParseKeys([]byte(text))
	check.Must(t, err)
	return keys
}

func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func (w *world) change(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// write makes n revisions, a bit more than a second apart, and waits for as long as their backup may take. It returns their times.
func (w *world) write(n int) (times []time.Time) {
	for range n {
		pass(1700 * time.Millisecond)
		w.change(func() { w.times, times = append(w.times, time.Now()), append(times, time.Now()) })
	}
	pass(10 * time.Second)
	return times
}

func (w *world) compact() { w.change(func() { w.oldest = kv.Revision(len(w.times)) }) }

func (w *world) item(rev kv.Revision) kv.Item {
	return kv.Item{Key: fmt.Sprint("k", rev%7), Value: []byte(w.times[rev-1].String()), CreateRevision: rev, ModRevision: rev, Version: 1}
}

func (w *world) itemsAt(at time.Time) map[string]kv.Item {
	items := map[string]kv.Item{}
	for rev := kv.Revision(2); int(rev) <= len(w.times) && !w.times[rev-1].After(at); rev++ {
		items[w.item(rev).Key] = w.item(rev)
	}
	return items
}

type member struct {
	node
	*world
}

func (m member) Leads() (rev kv.Revision, ok bool) {
	m.change(func() { rev = kv.Revision(len(m.times)) })
	return rev, m.leading[m.number].Load()
}

func (member) Hold(kv.Revision, time.Duration) func() { return func() {} }

func (m member) Sizes() (dataBytes, changedBytes uint64) {
	m.change(func() { dataBytes, changedBytes = m.dataBytes, uint64(len(m.times))*m.revisionBytes })
	return dataBytes, changedBytes
}

func (member) AdvanceClock(context.Context) {}

func (m member) backupOf(base kv.Revision, items []kv.Item, ticks []manifest.Tick) manifest.Backup {
	setup := &manifest.Setup{Closed: m.closed}
	return manifest.Backup{
		Backup:   &listed{header: kv.BackupHeader{ClusterID: "c1", Base: base, Revision: kv.Revision(len(m.times))}, items: items},
		Manifest: manifest.Manifest{Time: time.Now(), Ticks: ticks, Setup: setup, SetupSum: setup.Sum(), Applied: uint64(time.Now().Unix())},
	}
}

func (m member) Backup(context.Context) (kv.Backup, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.backupOf(0, slices.SortedFunc(maps.Values(m.itemsAt(time.Now())), func(a, b kv.Item) int { return strings.Compare(a.Key, b.Key) }), nil), nil
}

func (member) Manifest(b kv.Backup) (manifest.Manifest, error) {
	return b.(manifest.Backup).Manifest, nil
}

func (m member) Journal(since kv.Revision) (manifest.Backup, bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if since < m.oldest || int(since) > len(m.times) {
		return manifest.Backup{}, false, kv.ErrCompacted
	}
	var items []kv.Item
	var ticks []manifest.Tick
	for rev := since; int(rev) <= len(m.times); rev++ {
		if ticks = append(ticks, manifest.Tick{From: rev, Millis: uint64(m.times[rev-1].UnixMilli())}); rev > since {
			items = append(items, m.item(rev))
		}
	}
	return m.backupOf(since, items, ticks), false, nil
}

type listed struct {
	oneKey
	header kv.BackupHeader
	items  []kv.Item
	next   int
}

func (b *listed) Header() kv.BackupHeader { return b.header }
func (b *listed) Entry() *kv.BackupEntry  { return &kv.BackupEntry{Item: b.items[b.next-1]} }
func (b *listed) Next() bool {
	b.next++
	return b.next <= len(b.items)
}

func (w *world) archive() *archive.Archive {
	a, err := archive.Open(w.t.Context(), archive.Series{Target: w.target, Cluster: "c1"}, w.secret)
	check.Must(w.t, err)
	return a
}

func (w *world) restore(at time.Time) (map[string]string, error) {
	plan, err := w.archive().Plan(w.t.Context(), at)
	if err != nil {
		return nil, err
	}
	var changes bytes.Buffer
	if err := plan.WriteChanges(w.t.Context(), &changes); err != nil {
		return nil, err
	}
	full, err := backup.Unwrap(bytes.NewReader(w.content(plan.Full.Name())), w.secret)
	check.Must(w.t, err)
	b, err := backup.NewReader(io.MultiReader(full, &changes))
	check.Must(w.t, err)
	values := map[string]string{}
	for b.Next() {
		values[b.Entry().Item.Key] = string(b.Entry().Item.Value)
	}
	return values, b.Err()
}

// restores checks the moments, and the millisecond before each.
func (w *world) restores(moments ...time.Time) {
	w.t.Helper()
	for _, moment := range moments {
		for _, at := range []time.Time{moment.Add(-time.Millisecond), moment} {
			got, err := w.restore(at)
			if err != nil || !maps.EqualFunc(got, w.itemsAt(at), func(v string, it kv.Item) bool { return v == string(it.Value) }) {
				w.t.Fatalf("at %v: %v, %v; the target has %q", at, got, err, w.files(""))
			}
		}
	}
}

func (w *world) hasGap(at time.Time) {
	w.t.Helper()
	if got, err := w.restore(at); !errors.As(err, new(*archive.GapError)) {
		w.t.Fatalf("at %v: %v, %v; want a gap", at, got, err)
	}
}

func (w *world) content(name string) []byte {
	w.target.mu.Lock()
	defer w.target.mu.Unlock()
	return bytes.Clone(w.target.files[name])
}

func (w *world) replace(name string, content []byte) {
	w.target.mu.Lock()
	defer w.target.mu.Unlock()
	w.target.files[name] = content
}

func (w *world) remove(names ...string) {
	w.target.mu.Lock()
	defer w.target.mu.Unlock()
	for _, name := range names {
		delete(w.target.files, name)
	}
}

func (w *world) files(prefix string) []string {
	w.target.mu.Lock()
	defer w.target.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(w.target.files)), func(name string) bool { return !strings.HasPrefix(name, prefix) })
}

func TestChainOutlastsLeadersAndOutages(t *testing.T) {
	inWorlds(t, func(t *testing.T, w *world) {
		times := w.write(5)
		w.leading[1].Store(true) // the other one doesn't know yet
		times = append(times, w.write(7)...)
		w.leading[0].Store(false)
		w.down.Store(true)
		saved := w.nodes[1].LastSaved()
		times = append(times, w.write(4)...)
		if w.nodes[1].LastSaved() != saved || w.nodes[1].Failures() == 0 {
			t.Error("the outage is not reported")
		}
		w.down.Store(false)
		w.restores(append(times, w.write(3)...)...)
		files := w.files("")
		pass(10 * time.Minute)
		if !slices.Equal(files, w.files("")) || len(w.files("sett-")) != 1 || time.Now().Unix()-w.nodes[1].LastSaved() > 5 {
			t.Errorf("an idle cluster went from %q to %q, and has saved at %d", files, w.files(""), w.nodes[1].LastSaved())
		}
		for _, name := range append(w.files("sett-"), w.files("changes/")...) {
			if content := w.content(name); bytes.HasPrefix(content, []byte("age-")) != (w.secret != nil) {
				t.Errorf("%s begins with %.20q", name, content)
			}
		}
	})
}

func TestFullBackupHealsAGap(t *testing.T) {
	inWorlds(t, func(t *testing.T, w *world) {
		before := w.write(3)
		for gaps := range uint64(3) { // more than Keep
			w.down.Store(true)
			lost := w.write(3)
			w.compact()
			w.down.Store(false)
			pass(10 * time.Second)
			w.restores(w.write(2)...)
			w.hasGap(lost[1])
			if spans, err := w.archive().Spans(t.Context()); err != nil || len(spans) != int(gaps)+2 || w.nodes[0].Gaps() != gaps+1 {
				t.Errorf("%d gaps are reported, and the spans are %v, %v", w.nodes[0].Gaps(), spans, err)
			}
		}
		w.remove(slices.Max(w.files("sett-")))
		pass(5 * time.Minute)
		w.restores(append(before, time.Now())...)
	})
}

func TestChainWithAGapIsRejected(t *testing.T) {
	inWorlds(t, func(t *testing.T, w *world) {
		times := w.write(12)
		name := w.files("changes/")[2]
		content := w.content(name)
		w.remove(name)
		w.hasGap(time.Time{})
		w.hasGap(times[11])
		w.restores(times[0])

		damaged := [][]byte{w.content(w.files("changes/")[1])}
		for i := 0; i < len(content); i += 13 {
			damaged = append(damaged, content[:i], slices.Concat(content[:i], []byte{^content[i]}, content[i+1:]))
		}
		for i, other := range damaged {
			w.replace(name, other)
			if _, err := w.restore(time.Time{}); err == nil || !strings.Contains(err.Error(), name) {
				t.Errorf("damage %d: %v", i, err)
			}
		}
	})
}

func TestLeaderMendsTheTarget(t *testing.T) {
	inWorlds(t, func(t *testing.T, w *world) {
		times := w.write(4)
		journals := w.files("changes/")
		last := journals[len(journals)-1]
		damaged := w.content(last)
		damaged[60] ^= 1
		w.replace(last, damaged)
		w.restores(append(times, w.write(3)...)...)
		w.remove(w.files("")...)
		w.write(3)
		w.restores(w.write(2)...)
		w.remove(w.files("sett-")[0])
		pass(2 * time.Minute)
		w.restores(time.Now())
		if gaps := w.nodes[0].Gaps(); gaps != 2 {
			t.Errorf("%d gaps are reported, want 2", gaps)
		}
	})
}

// A node that starts from a copy of its data directory makes other revisions with the same numbers.
func TestRepeatedRevisionsAreNotMixed(t *testing.T) {
	inWorlds(t, func(t *testing.T, w *world) {
		for i, again := range []int{1, 4} {
			w.write(4)
			w.leading[0].Store(false)
			pass(10 * time.Second)
			w.change(func() { w.times = w.times[:len(w.times)-3] })
			w.write(again)
			w.leading[0].Store(true)
			pass(10 * time.Second)
			w.restores(w.write(3)...)
			spans, err := w.archive().Spans(t.Context())
			if err != nil || len(spans) != i+2 {
				t.Fatal(spans, err)
			}
			_, err = w.restore(spans[i].To.Time)
			check.Must(t, err)
		}
	})
}

func TestOnlyWholeChainsAreDeleted(t *testing.T) {
	inWorlds(t, func(t *testing.T, w *world) {
		var hours [][]time.Time
		for range 4 {
			pass(20 * time.Minute)
			hours = append(hours, w.write(4))
			pass(35 * time.Minute)
		}
		w.restores(slices.Concat(hours[2:]...)...)
		if _, err := w.restore(hours[1][0]); err == nil || len(w.files("sett-")) != 2 || !strings.HasPrefix(w.files("changes/")[0], "changes/c1/20000101T02/") {
			t.Errorf("%v; the target has %q", err, w.files(""))
		}
		pass(4 * time.Hour)
		w.leading[0].Store(false)
		w.leading[1].Store(true)
		w.restores(w.write(2)...)
		if len(w.files("sett-")) != 2 {
			t.Errorf("after idle hours, a new leader needs a full backup: %q", w.files(""))
		}
	})
}

func TestSetupIsSavedWithoutAWrite(t *testing.T) {
	inWorlds(t, func(t *testing.T, w *world) {
		w.change(func() { w.closed = true })
		pass(10 * time.Second)
		for range 2 {
			if s, err := w.archive().Setup(t.Context()); err != nil || !s.Closed {
				t.Errorf("%+v, %v", s, err)
			}
			w.write(4)
		}
		w.remove(w.files("changes/")[1])
		if s, err := w.archive().Setup(t.Context()); err == nil {
			t.Errorf("without its file, the setup is %+v", s)
		}
	})
}

func TestStopSavesTheLastChanges(t *testing.T) {
	inWorlds(t, func(_ *testing.T, w *world) {
		w.change(func() { w.times = append(w.times, time.Now()) })
		w.leading[0].Store(false) // it has handed over to a node that stops too
		pass(6 * time.Second)
		w.nodes[0].Close()
		w.restores(time.Now())
	})
}

func TestChangesThatOutgrowTheDataGetAFullBackup(t *testing.T) {
	inWorlds(t, func(t *testing.T, w *world) {
		var times []time.Time
		write := func(revisions, wantFulls int) {
			t.Helper()
			times = append(times, w.write(revisions)...)
			pass(2 * time.Minute)
			if fulls := w.files("sett-"); len(fulls) != wantFulls {
				t.Fatalf("after %d revisions the target has %q, want %d full backups", len(times), fulls, wantFulls)
			}
		}
		w.change(func() { w.revisionBytes = minOutgrownBytes / 8 })
		first := len(w.files("sett-"))
		write(6, first) // below the floor
		write(3, first+1)
		w.change(func() { w.dataBytes = 2 * minOutgrownBytes })
		write(15, first+1) // less than the data
		write(3, first+2)
		write(17, first+3) // more full backups than Keep, but of one interval
		if plan, err := w.archive().Plan(t.Context(), time.Time{}); err != nil || plan.Journals() != 0 {
			t.Errorf("a restore of the present has the plan %+v: %v", plan, err)
		}
		w.restores(times...)
		pass(time.Hour) // the next interval prunes
		w.restores(times...)
	})
}
