package client_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/testnode"
)

// liveStore is a client of a real node.
type liveStore struct {
	*client.Client
	t *testing.T
}

func newLiveStore(t *testing.T) liveStore {
	t.Helper()
	return liveStore{dial(t, patience, testnode.Start(t).HTTPAddr()), t}
}

// write makes changes such as "a=1 b", of which the second is a delete.
func (s liveStore) write(changes string) {
	s.t.Helper()
	for change := range strings.FieldsSeq(changes) {
		op := kv.Op{Kind: kv.OpDelete, Key: change}
		if key, value, ok := strings.Cut(change, "="); ok {
			op = kv.Op{Kind: kv.OpPut, Key: key, Value: []byte(value)}
		}
		_, err := s.Txn(s.t.Context(), kv.Txn{Then: []kv.Op{op}})
		check.Must(s.t, err)
	}
}

// has fails the test unless the store has exactly these keys and values.
func (s liveStore) has(want string) {
	s.t.Helper()
	page, err := s.List(s.t.Context(), kv.Range{}, client.ListOptions{})
	check.Must(s.t, err)
	var got []string
	for _, item := range page.Items {
		got = append(got, item.Key+"="+string(item.Value))
	}
	if strings.Join(got, " ") != want {
		s.t.Errorf("the store has %q, want %q", got, want)
	}
}

func (s liveStore) compact() {
	s.t.Helper()
	res, err := s.Put(s.t.Context(), "compacted", nil, client.WriteOptions{})
	check.Must(s.t, err)
	s.write("compacted")
	_, err = s.Compact(s.t.Context(), res.Revision)
	check.Must(s.t, err)
}

// runs returns how often Update runs a function that reads and then sets a key. Its first run ends with meanwhile.
func (s liveStore) runs(read func(*client.Tx), meanwhile func()) (n int) {
	s.t.Helper()
	check.Must(s.t, s.Update(s.t.Context(), func(tx *client.Tx) error {
		n++
		read(tx)
		if n == 1 {
			meanwhile()
		}
		return tx.Set("runs", []byte(strconv.Itoa(n)))
	}))
	if item, _, err := s.Get(s.t.Context(), "runs", kv.ReadOptions{}); string(item.Value) != strconv.Itoa(n) {
		s.t.Errorf("after %d runs the store has the write of run %s: %v", n, item.Value, err)
	}
	return n
}

// proxy returns a client whose requests pass through handle. forward sends a request to the node.
func (s liveStore) proxy(handle func(w http.ResponseWriter, r *http.Request, forward http.Handler)) liveStore {
	target, err := url.Parse(s.Endpoints()[0])
	check.Must(s.t, err)
	forward := httputil.NewSingleHostReverseProxy(target)
	endpoint := newRawNode(s.t, func(w http.ResponseWriter, r *http.Request) { handle(w, r, forward) })
	return liveStore{dial(s.t, patience, endpoint), s.t}
}

func getting(key string) func(*client.Tx) { return func(tx *client.Tx) { _, _ = tx.Get(key) } }

// increment adds 1 to a number. An absent key counts as 0.
func increment(tx *client.Tx, key string) error {
	item, err := tx.Get(key)
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return err
	}
	n, _ := strconv.Atoi(string(item.Value))
	return tx.Set(key, []byte(strconv.Itoa(n+1)))
}

func wantNotApplied(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) || kv.AsError(err).Outcome != kv.OutcomeNotApplied {
		t.Errorf("got %v, want %v with the outcome not-applied", err, want)
	}
}

func TestUpdateGuardsKeys(t *testing.T) {
	t.Parallel()
	s := newLiveStore(t)
	for _, c := range []struct {
		before, meanwhile string
		runs              int
	}{
		{"k", "k=1", 2}, {"k=1", "k=2", 2}, {"k=1", "k", 2}, {"k=1", "k k=1", 2},
		{"k", "other=1", 1}, {"k=1", "other=2", 1},
	} {
		s.write(c.before)
		if n := s.runs(getting("k"), func() { s.write(c.meanwhile) }); n != c.runs {
			t.Errorf("%+v: %d runs", c, n)
		}
	}
}

func TestConcurrentUpdatesOfNewKeysLoseNone(t *testing.T) {
	t.Parallel()
	const updates = 160
	for keys, want := range map[int]string{1: "0=160", 5: "0=32 1=32 2=32 3=32 4=32"} {
		s := newLiveStore(t)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute) // each conflict takes longer on a busy machine
		t.Cleanup(cancel)
		var read, done sync.WaitGroup
		read.Add(updates)
		for i := range updates {
			done.Go(func() {
				allRead := sync.OnceFunc(func() { read.Done(); read.Wait() })
				err := s.Update(ctx, func(tx *client.Tx) error {
					defer allRead() // so each first run finds its key absent
					return increment(tx, strconv.Itoa(i%keys))
				})
				if err != nil {
					t.Error(err)
				}
			})
		}
		done.Wait()
		s.has(want)
	}
}

func TestUpdateNoticesExpiry(t *testing.T) {
	t.Parallel()
	s := newLiveStore(t)
	lease, err := s.Grant(t.Context(), time.Hour, client.OnceOptions{})
	check.Must(t, err)
	_, err = s.Put(t.Context(), "k", nil, client.WriteOptions{Lease: lease.ID})
	check.Must(t, err)
	revoke := func() { check.Must(t, s.Revoke(t.Context(), lease.ID, client.OnceOptions{})) }
	if n := s.runs(getting("k"), revoke); n != 2 {
		t.Errorf("%d runs after the end of a lease", n)
	}

	put, err := s.Put(t.Context(), "k", nil, client.WriteOptions{TTL: time.Second})
	check.Must(t, err)
	w, err := s.Watch(t.Context(), client.KeyRange("k"), client.WatchOptions{From: put.Revision + 1})
	check.Must(t, err)
	defer w.Close()
	want := 1 // on a slow machine the key has expired before the first run
	n := s.runs(func(tx *client.Tx) {
		if _, err := tx.Get("k"); err == nil {
			want = 2
		}
	}, func() {
		for b := (kv.WatchBatch{}); len(b.Events) == 0; {
			b, err = w.Next(t.Context())
			check.Must(t, err)
		}
	})
	if n != want {
		t.Errorf("%d runs after an expiry, want %d", n, want)
	}
}

func TestCompactionRepeatsUpdateAndFailsView(t *testing.T) {
	t.Parallel()
	s := newLiveStore(t)
	s.write("a=1")
	if n := s.runs(getting("a"), s.compact); n != 2 {
		t.Errorf("%d runs after a compaction before the commit", n)
	}
	runs := 0
	read := func(tx *client.Tx) error {
		runs++
		_, _ = tx.Get("a")
		if runs == 1 {
			s.compact()
		}
		if _, err := tx.Get("a"); err != nil {
			return errors.New("an error that hides its cause")
		}
		return nil
	}
	if err := s.Update(t.Context(), read); err != nil || runs != 2 {
		t.Errorf("Update: %d runs: %v", runs, err)
	}
	runs = 0
	err := s.ViewFunc(t.Context(), func(tx *client.Tx) error { _ = read(tx); return nil })
	if !errors.Is(err, kv.ErrCompacted) || runs != 1 {
		t.Errorf("ViewFunc: %d runs: %v", runs, err)
	}
}

func TestUpdateNoticesRestore(t *testing.T) {
	t.Parallel()
	other := newLiveStore(t)
	other.write("k=70 x=1 x") // k has the same revisions in both clusters
	backup, err := other.Backup(t.Context(), kv.BackupQuery{})
	check.Must(t, err)
	defer backup.Close()
	file, err := io.ReadAll(backup)
	check.Must(t, err)
	for _, keep := range []bool{false, true} {
		s := newLiveStore(t)
		s.write("k=1")
		restore := sync.OnceFunc(func() {
			_, err := s.RestoreWith(t.Context(), bytes.NewReader(file), client.RestoreOptions{KeepRevisions: keep})
			check.Must(t, err)
		})
		check.Must(t, s.Update(t.Context(), func(tx *client.Tx) error {
			defer restore()
			return increment(tx, "k")
		}))
		s.has("k=71")
	}
}

func TestViewNeverMixesClusters(t *testing.T) {
	t.Parallel()
	east, west := newLiveStore(t), newLiveStore(t)
	east.write("k=east")
	west.write("k=west")
	var moved atomic.Bool
	toWest, err := url.Parse(west.Endpoints()[0])
	check.Must(t, err)
	s := east.proxy(func(w http.ResponseWriter, r *http.Request, forward http.Handler) {
		if moved.Load() {
			forward = httputil.NewSingleHostReverseProxy(toWest)
		}
		forward.ServeHTTP(w, r)
	})
	const views = 64 // enough for batches
	var read, done sync.WaitGroup
	read.Add(views)
	for i := range views {
		done.Go(func() {
			err := s.ViewFunc(t.Context(), func(tx *client.Tx) error {
				_, err := tx.Get("k")
				read.Done()
				read.Wait()
				moved.Store(true)
				if i%4 == 0 {
					scanned(tx, kv.Range{}, client.TxScanOptions{}, 0)
				} else {
					_, _ = tx.Get("k")
				}
				return err
			})
			if !errors.Is(err, kv.ErrCompacted) {
				t.Errorf("view %d has read from two clusters: %v", i, err)
			}
		})
	}
	done.Wait()
}

func TestUpdateWithLostResponseRunsOnce(t *testing.T) {
	t.Parallel()
	direct := newLiveStore(t)
	for _, c := range []struct {
		retry http.HandlerFunc // nil reaches the node
		want  error
		has   string
	}{
		{nil, nil, "k=1"},
		{refusal(kv.CodeCompacted, http.StatusGone), kv.ErrOutcomeUnknown, "k=2"},
	} {
		var lost atomic.Bool
		s := direct.proxy(func(w http.ResponseWriter, r *http.Request, forward http.Handler) {
			switch {
			case r.URL.Path != "/v1/txn":
			case !lost.Swap(true):
				forward.ServeHTTP(httptest.NewRecorder(), r)
				breakOff(w, r)
			case c.retry != nil:
				forward = c.retry
			}
			forward.ServeHTTP(w, r)
		})
		runs := 0
		err := s.Update(t.Context(), func(tx *client.Tx) error {
			runs++
			if runs > 1 {
				return errors.New("the function runs again")
			}
			return increment(tx, "k")
		})
		if !errors.Is(err, c.want) || err != nil && !strings.Contains(err.Error(), "read the keys") {
			t.Errorf("got %v, want %v", err, c.want)
		}
		direct.has(c.has)
	}
}

func TestFailedUpdateWritesNothing(t *testing.T) {
	t.Parallel()
	s := newLiveStore(t)
	update := func(ctx context.Context, fn func(*client.Tx) error) error {
		return s.Update(ctx, func(tx *client.Tx) error {
			check.Must(t, increment(tx, "k"))
			return fn(tx)
		})
	}
	if err := update(t.Context(), func(*client.Tx) error { return io.EOF }); err != io.EOF {
		t.Errorf("the function's error became %v", err)
	}
	wantNotApplied(t, update(t.Context(), func(tx *client.Tx) error {
		_, _ = tx.Get(strings.Repeat("long", kv.MaxKeyBytesBound))
		return nil
	}), kv.ErrTooLarge)
	wantNotApplied(t, update(t.Context(), func(tx *client.Tx) error {
		scanned(tx, kv.Range{Start: "b", End: "a"}, client.TxScanOptions{}, 0)
		return nil
	}), kv.ErrInvalidArgument)
	wantNotApplied(t, update(t.Context(), func(tx *client.Tx) error {
		return tx.SetWith("leased", nil, client.SetOptions{Lease: 7})
	}), kv.ErrNotFound)
	ctx, cancel := context.WithCancel(t.Context())
	wantNotApplied(t, update(ctx, func(*client.Tx) error { cancel(); return nil }), context.Canceled)
	s.has("")
}

func TestUpdateBeyondTheLimitsWritesNothing(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := newLiveStore(t)
	const pages = 4
	for page := range pages {
		check.Must(t, s.Update(t.Context(), func(tx *client.Tx) error {
			for i := range kv.MaxTouchedKeys / pages {
				check.Must(t, tx.Set(fmt.Sprintf("%d/%d", page, i), nil))
			}
			return nil
		}))
	}
	scanAndSet := func(r kv.Range, key string) error {
		return s.Update(t.Context(), func(tx *client.Tx) error {
			scanned(tx, r, client.TxScanOptions{KeysOnly: true}, 0)
			return tx.Set(key, nil)
		})
	}
	check.Must(t, scanAndSet(kv.PrefixRange("0/"), "fits"))
	wantNotApplied(t, scanAndSet(kv.Range{}, "exceeds"), kv.ErrTooLarge)
	if _, _, err := s.Get(t.Context(), "exceeds", kv.ReadOptions{}); !errors.Is(err, kv.ErrNotFound) {
		t.Errorf("the key of the rejected commit: %v", err)
	}
}

// Zero bytes are valid text, and their escapes in JSON would exceed max_request_bytes.
func TestUpdateWritesMegabytesOfZeroBytes(t *testing.T) {
	long.NoRace(t)
	t.Parallel()
	s := newLiveStore(t)
	keys, zeros := []string{"a", "b", "c"}, make([]byte, 2<<20)
	check.Must(t, s.Update(t.Context(), func(tx *client.Tx) error {
		for _, key := range keys {
			check.Must(t, tx.Set(key, zeros))
		}
		return nil
	}))
	for _, key := range keys {
		item, _, err := s.Get(t.Context(), key, kv.ReadOptions{})
		if err != nil || !bytes.Equal(item.Value, zeros) {
			t.Errorf("%s has %d bytes: %v", key, len(item.Value), err)
		}
	}
}

func TestEndlessConflictsEnd(t *testing.T) {
	t.Parallel()
	failed := respondWith(http.StatusOK, `{"succeeded":false,"revision":2,"results":[]}`)
	var calls atomic.Int64
	c, err := client.New(client.Config{Timeout: time.Second, HTTPClient: &http.Client{
		Transport: handlerTransport(func(w http.ResponseWriter, r *http.Request) { calls.Add(1); failed(w, r) }),
	}})
	check.Must(t, err)
	for _, limit := range []time.Duration{0, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			ctx, began := t.Context(), time.Now()
			if limit > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, limit)
				defer cancel()
			}
			wantNotApplied(t, c.Update(ctx, func(tx *client.Tx) error { return tx.Delete("k") }), kv.ErrConflict)
			if took, want := time.Since(began), max(limit, time.Second); took > want || took < want/3 {
				t.Errorf("the retries took %v of %v", took, want)
			}
		})
	}
	if n := calls.Load(); n > 1000 {
		t.Errorf("%d commits in a minute", n)
	}
}

func TestSlowUpdateIsRetriedWithoutADeadline(t *testing.T) {
	t.Parallel()
	failed := handlerTransport(respondWith(http.StatusOK, `{"succeeded":false,"revision":2,"results":[]}`))
	synctest.Test(t, func(t *testing.T) {
		c, err := client.New(client.Config{Timeout: time.Second, HTTPClient: &http.Client{Transport: failed}})
		check.Must(t, err)
		runs := 0
		wantNotApplied(t, c.Update(t.Context(), func(tx *client.Tx) error {
			runs++
			<-time.After(time.Minute)
			return tx.Delete("k")
		}), kv.ErrConflict)
		if runs != 5 {
			t.Errorf("the function ran %d times", runs)
		}
	})
}

// handlerTransport serves requests without a network.
type handlerTransport http.HandlerFunc

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h(w, r)
	return w.Result(), nil
}

func TestUpdateWithoutWritesCommitsNothing(t *testing.T) {
	t.Parallel()
	s := newLiveStore(t)
	s.write("a=1 b=1")
	check.Must(t, s.Update(t.Context(), func(tx *client.Tx) error {
		a, badA := tx.Get("a")
		s.write("a=2 b=2")
		b, badB := tx.Get("b")
		if got := string(a.Value) + string(b.Value); got != "11" || tx.Revision() != b.ModRevision {
			t.Errorf("read %s at revision %d", got, tx.Revision())
		}
		return errors.Join(badA, badB)
	}))
}

func TestUpdateNeedsOnlyThePermissionsOfItsCalls(t *testing.T) {
	t.Parallel()
	open := newLiveStore(t)
	admin, token := client.NewToken(), client.NewToken()
	open.write("in/k=1 one=1")
	check.Must(t, open.EnableAuth(t.Context(), admin))
	as := func(token string) liveStore {
		c, err := client.New(client.Config{Endpoints: open.Endpoints(), Token: token, Timeout: patience})
		check.Must(t, err)
		t.Cleanup(c.Close)
		return liveStore{c, t}
	}
	read, write := []kv.Permission{kv.PermissionRead}, []kv.Permission{kv.PermissionWrite}
	check.Must(t, as(admin).PutPolicy(t.Context(), kv.Policy{
		Name: "app", Rules: []kv.Rule{{Prefix: "in/", Rights: read}, {Prefix: "out/", Rights: write}},
		Ranges: []kv.RangeRule{{Range: client.KeyRange("one"), Rights: read}},
	}), as(admin).PutToken(t.Context(), "app", "app", token, time.Time{}))
	for i, read := range []func(*client.Tx){
		func(*client.Tx) {}, getting("one"), getting("in/absent"),
		scanning(kv.PrefixRange("in/"), false, 0), scanning(kv.PrefixRange("in/none/"), true, 0), getting("secret"),
	} {
		err := as(token).Update(t.Context(), func(tx *client.Tx) error {
			read(tx)
			return tx.Set(fmt.Sprint("out/", i), nil)
		})
		if err != nil && !errors.Is(err, kv.ErrForbidden) {
			t.Error(err)
		}
	}
	as(admin).has("in/k=1 one=1 out/0= out/1= out/2= out/3= out/4=")
}
