package httpapi_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

// wantBrief compares the next events, each as its type, its revision, and its key and id if it has them.
func (w *watching) wantBrief(t *testing.T, events ...string) {
	t.Helper()
	for id := ""; len(events) > 0; {
		text, err := w.lines.ReadString('\n')
		if err != nil {
			t.Fatalf("%v, want %q", err, events)
		}
		if rest, ok := strings.CutPrefix(text, "id: "); ok {
			id = "id=" + strings.Replace(rest, w.resp.Header.Get("Sett-Cluster"), "C", 1)
		}
		var l struct {
			Type, Key string
			Revision  int
		}
		if json.Unmarshal([]byte(strings.TrimPrefix(text, "data: ")), &l) != nil {
			continue
		}
		if got := strings.Join(strings.Fields(fmt.Sprintln(l.Type, l.Revision, l.Key, id)), " "); got != events[0] {
			t.Fatalf("event %q, want %q", got, events)
		}
		id, events = "", events[1:]
	}
}

func TestInitialWatchResumesOrResets(t *testing.T) {
	t.Parallel()
	const sse = "Accept: text/event-stream"
	f := newFixture(t, quiet)
	addr := f.listen(t)
	first := watch(t, addr, "prefix=a&initial=1", sse)
	first.wantBrief(t, "reset 1 id=0@C", "synced 1 id=1@C")
	put(t, f, "a1", "b", "c", "a2")
	first.wantBrief(t, "put 2 a1 id=2@C", "put 5 a2 id=5@C")
	here := "@" + first.resp.Header.Get("Sett-Cluster")
	keys := []string{"reset 5 id=0@C", "put 5 a1", "put 5 a2", "synced 5 id=5@C"}
	resume := func(id string) *watching {
		return watch(t, addr, "prefix=a&initial=1&from=5", sse, "Last-Event-ID: "+id)
	}
	for _, id := range []string{"0" + here, "6" + here, "4@other"} {
		resume(id).wantBrief(t, keys...)
	}
	f.store.compact(4)
	resume("2"+here).wantBrief(t, keys...)
	for _, id := range []string{"4" + here, "4"} {
		resume(id).wantBrief(t, "put 5 a2 id=5@C")
	}
	watch(t, addr, "key=b&initial=1&attributed=1").want(t, `{"type":"reset","revision":5}`,
		`{"type":"put","revision":5,"key":"b","value":"v-b","create_revision":3,"mod_revision":3,"version":1}`,
		`{"type":"synced","revision":5}`)
}

func TestWatchOfPrefixesAndPatterns(t *testing.T) {
	t.Parallel()
	const query = "prefix=c/&prefix=a/&prefix=a/x&match=*x"
	f := newFixture(t, quiet)
	addr := f.listen(t)
	write := func() {
		f.store.set(kv.Item{Key: "a/x"}, kv.Item{Key: "b/x"}, kv.Item{Key: "c/x"}, kv.Item{Key: "c/y"})
	}
	write()
	stored := watch(t, addr, query+"&from=1", "Accept: text/event-stream")
	stored.wantBrief(t, "put 2 a/x", "put 2 c/x id=2")
	w := watch(t, addr, query+"&initial=1")
	w.wantBrief(t, "reset 2", "put 2 a/x", "put 2 c/x", "synced 2")
	write()
	stored.wantBrief(t, "put 3 a/x", "put 3 c/x id=3")
	for _, bad := range []string{
		"prefix=a&prefix=", "prefix=a&prefix=b&end=c", "key=a&match=a", "match=", strings.Repeat("prefix=a&", 101),
	} {
		wantProblem(t, f.do(t, "GET", "/v1/watch?"+bad, ""), 400, kv.CodeInvalidArgument)
	}
}

func TestInitialWatchShowsLifeWhileNothingMatches(t *testing.T) {
	t.Parallel()
	f := newFixture(t, func(c *Config) { c.WatchProgress = time.Nanosecond })
	fillNumbered(f, "k%05d", 10_001)
	w := watch(t, f.listen(t), "initial=1&match=*10000")
	w.wantBrief(t, "reset 2", "loading 2", "put 2 k10000", "synced 2")
}
