package engine

import (
	"fmt"
	"path/filepath"
	"sort"
	"testing"
	"time"

	badger "github.com/dgraph-io/badger/v2"
)

// open opens an engine in dir and closes it at the end of the test.
func open(t testing.TB, dir string, change ...func(*Config)) *Engine {
	t.Helper()
	e, err := Open(testConfig(t, dir, change...))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { e.Close() }) //nolint:errcheck // tests that check the error close the engine themselves
	return e
}

func testConfig(t testing.TB, dir string, change ...func(*Config)) Config {
	t.Helper()
	cfg := Config{Dir: dir, CloseGrace: time.Millisecond, OnFatal: func(err error) { t.Errorf("unexpected fatal error: %v", err) }}
	for _, f := range change {
		f(&cfg)
	}
	return cfg
}

func freshDir(t testing.TB) string { return filepath.Join(t.TempDir(), "db") }

// must fails the test on an error.
func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// entry is a change of one key.
type entry struct {
	key, value string
	del        bool
}

func put(key, value string) entry { return entry{key: key, value: value} }
func del(key string) entry        { return entry{key: key, del: true} }

func begin(t testing.TB, e *Engine) *Writer {
	t.Helper()
	w, err := e.Begin()
	must(t, err)
	return w
}

func write(w *Writer, entries ...entry) {
	for _, en := range entries {
		if en.del {
			w.Delete([]byte(en.key))
		} else {
			w.Set([]byte(en.key), []byte(en.value))
		}
	}
}

// commitAll commits all entries at once.
func commitAll(t testing.TB, e *Engine, state string, entries ...entry) {
	t.Helper()
	w := begin(t, e)
	write(w, entries...)
	must(t, w.Commit([]byte(state)))
}

func read(t testing.TB, e *Engine) *Reader {
	t.Helper()
	r, err := e.Read()
	must(t, err)
	t.Cleanup(r.Close)
	return r
}

// scan returns the range as "key=value" lines.
func scan(t testing.TB, r *Reader, opt ScanOptions) []string {
	t.Helper()
	it := r.Scan(opt)
	defer it.Close()
	var out []string
	for it.Next() {
		out = append(out, fmt.Sprintf("%s=%s", it.Key(), it.Value()))
	}
	must(t, it.Err())
	return out
}

// eventually polls until ok returns true.
func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	deadline := time.NewTimer(2 * time.Minute)
	defer deadline.Stop()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for !ok() {
		select {
		case <-deadline.C:
			t.Fatalf("timed out: %s", what)
		case <-tick.C:
		}
	}
}

// model is the expected content of the store.
type model map[string]string

func (m model) apply(entries ...entry) {
	for _, en := range entries {
		if en.del {
			delete(m, en.key)
		} else {
			m[en.key] = en.value
		}
	}
}

// scan returns the expected result of a scan.
func (m model) scan(opt ScanOptions) []string {
	var keys, out []string
	for k := range m {
		if k >= string(opt.Start) && (len(opt.End) == 0 || k < string(opt.End)) {
			keys = append(keys, k)
		}
	}
	sort.Strings(keys)
	for _, k := range keys {
		value := m[k]
		if opt.KeysOnly {
			value = ""
		}
		out = append(out, k+"="+value)
	}
	if opt.Reverse {
		for i, j := 0, len(out)-1; i < j; i, j = i+1, j-1 {
			out[i], out[j] = out[j], out[i]
		}
	}
	return out
}

// hookLogger calls on for each message that Badger logs, in the goroutine that logs it.
type hookLogger struct {
	badger.Logger
	on func(format string)
}

func (l hookLogger) Debugf(f string, a ...any)   { l.on(f); l.Logger.Debugf(f, a...) }
func (l hookLogger) Infof(f string, a ...any)    { l.on(f); l.Logger.Infof(f, a...) }
func (l hookLogger) Errorf(f string, a ...any)   { l.on(f); l.Logger.Errorf(f, a...) }
func (l hookLogger) Warningf(f string, a ...any) { l.on(f); l.Logger.Warningf(f, a...) }

// hook returns o with a hookLogger that calls on.
func hook(o badger.Options, on func(format string)) badger.Options {
	return o.WithLogger(hookLogger{o.Logger, on})
}
