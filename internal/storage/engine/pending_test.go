package engine

import (
	"errors"
	"slices"
	"testing"
	"time"
)

// continued returns a writer that has passed a commit to Continue, and its reader. The commit stays unwritten until release.
func continued(t *testing.T, hold func(*Engine) (release func())) (e *Engine, w *Writer, r *Reader, release func()) {
	t.Helper()
	e = open(t, freshDir(t))
	commitAll(t, e, "first", put("changed", "old"), put("deleted", "old"), put("kept", "old"))
	warm := read(t, e)
	for _, key := range []string{"changed", "deleted", "kept", "created"} {
		_, _, err := warm.GetCached([]byte(key))
		must(t, err)
	}
	warm.Close()
	release = hold(e)
	w = begin(t, e)
	write(w, put("changed", "new"), del("deleted"), put("created", "new"))
	r, err := w.Continue([]byte("second"))
	must(t, err)
	t.Cleanup(r.Close)
	return e, w, r, release
}

func holdRows(e *Engine) func()       { e.rows.mu.Lock(); return e.rows.mu.Unlock }
func holdTombstones(e *Engine) func() { e.tombstones.mu.Lock(); return e.tombstones.mu.Unlock }

// awhile gives code that must block the chance to end wrongly.
func awhile(done <-chan struct{}) {
	select {
	case <-done:
	case <-time.After(50 * time.Millisecond):
	}
}

func TestOnlyItsReaderSeesAPendingCommit(t *testing.T) {
	t.Parallel()
	e, w, r, release := continued(t, holdTombstones)
	if floor, newest := e.floor(), e.newest.Load().seq; floor > newest {
		t.Errorf("Badger may drop the versions up to %d, but new readers have %d", floor, newest)
	}
	other := read(t, e)
	for _, get := range []func(*Reader, []byte) ([]byte, bool, error){(*Reader).Get, (*Reader).GetCached} {
		for key, want := range map[string][2]string{"changed": {"new", "old"}, "deleted": {"", "old"}, "created": {"new", ""}, "kept": {"old", "old"}} {
			for i, reader := range []*Reader{r, other} {
				if v, found, err := get(reader, []byte(key)); err != nil || string(v) != want[i] || found != (want[i] != "") {
					t.Errorf("the reader of %s reads %s as %q, %v, %v; want %q", reader.State(), key, v, found, err, want[i])
				}
			}
		}
	}
	release()
	must(t, w.Wait())
	w.Discard()
	if got := string(e.State()); got != "second" {
		t.Errorf("after Wait the state is %q", got)
	}
}

func TestScanWaitsForAPendingCommit(t *testing.T) {
	t.Parallel()
	e, w, r, release := continued(t, holdRows)
	var got []string
	done := make(chan struct{})
	go func() { defer close(done); got = scan(t, r, ScanOptions{}) }()
	awhile(done)
	release()
	<-done
	w.Discard()
	if want := scan(t, read(t, e), ScanOptions{}); len(want) != 3 || !slices.Equal(got, want) {
		t.Errorf("the scan returned %q, want %q", got, want)
	}
}

func TestNextCommitWaitsForAPendingOne(t *testing.T) {
	t.Parallel()
	held, proceed, failure := make(chan struct{}), make(chan struct{}), errors.New("the disk has failed")
	var first uint64
	e := open(t, freshDir(t), func(c *Config) {
		c.OnFatal = func(error) {}
		c.commitFault = func(seq uint64) error {
			if seq != first {
				return nil
			}
			close(held)
			<-proceed
			return failure
		}
	})
	w := begin(t, e)
	first = w.seq
	write(w, put("a", "1"))
	r, err := w.Continue([]byte("first"))
	must(t, err)
	r.Close()
	<-held
	write(w, put("b", "2"))
	done := make(chan struct{})
	go func() { defer close(done); err = w.Commit([]byte("second")) }()
	awhile(done)
	close(proceed)
	if <-done; !errors.Is(err, failure) || e.State() != nil {
		t.Errorf("after a failed commit the next one returned %v, and the state is %q", err, e.State())
	}
}

func TestContinueAfterACommitInParts(t *testing.T) {
	t.Parallel()
	e := open(t, freshDir(t), small)
	w := begin(t, e)
	big := slices.DeleteFunc(bigCommit(e, "big"), func(en entry) bool { return en.del })
	write(w, bigCommit(e, "big")...)
	r, err := w.Continue([]byte("big"))
	must(t, err)
	defer r.Close()
	write(w, bigCommit(e, "discarded")...)
	w.Discard()
	if got, want := scan(t, read(t, e), ScanOptions{}), scan(t, r, ScanOptions{}); len(want) != len(big) || !slices.Equal(got, want) || string(e.State()) != "big" {
		t.Errorf("%d keys were committed; their reader has %d, a new one %d with the state %q", len(big), len(want), len(got), e.State())
	}
}

// TestReaderOfTheNewestCommitIsNeverRevoked: an error of this reader would stop the state machine.
func TestReaderOfTheNewestCommitIsNeverRevoked(t *testing.T) {
	t.Parallel()
	e, w, r, release := continued(t, holdTombstones)
	defer w.Discard()
	release()
	must(t, w.Wait())
	r.Extend(-1)
	e.revokeOld()
	_, _, err := r.Get([]byte("kept"))
	must(t, err)
}
