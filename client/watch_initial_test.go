package client_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// keysAt returns the lines with which a watch sends the keys of a revision.
func keysAt(rev string, keys ...string) string {
	line := func(kind, rest string) string { return `{"type":"` + kind + `","revision":` + rev + rest + "}\n" }
	text := line("reset", "")
	for _, key := range keys {
		text += line("put", `,"key":"`+key+`","value":""`) + line("loading", "")
	}
	return text + line("synced", "")
}

// copyAt returns the keys that w has sent since its last reset, once it is at revision end.
func copyAt(t *testing.T, w *client.Watcher, end kv.Revision) (keys string) {
	t.Helper()
	for w.Revision() != end {
		b, err := w.Next(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if b.Reset {
			keys = ""
		}
		for _, e := range b.Events {
			keys += e.Item.Key
		}
	}
	return keys
}

func TestInitialWatchResumesAtEveryLine(t *testing.T) {
	t.Parallel()
	// A reset interrupts revision 3.
	changes := history{5: {"e", "f"}}.lines(6)
	current := keysAt("5", "c", "d") + changes
	lines := strings.SplitAfter(keysAt("2", "a")+`{"type":"put","revision":3,"key":"b","value":""}`+"\n"+current, "\n")
	for cut := range lines {
		t.Run(strconv.Itoa(cut), func(t *testing.T) {
			t.Parallel()
			var broken atomic.Bool
			n := newNode(t, func(w http.ResponseWriter, r *http.Request) {
				text := current
				if !broken.Swap(true) {
					text = strings.Join(lines[:cut], "")
				} else if r.URL.Query().Get("from") == "6" {
					text = changes
				}
				_, _ = io.WriteString(w, text)
			})
			w, err := dial(t, patience, n.URL).Watch(t.Context(), kv.Range{}, client.WatchOptions{Initial: true})
			if err != nil {
				t.Fatal(err)
			}
			defer w.Close()
			if got := copyAt(t, w, 6); got != "cdef" {
				t.Errorf("the copy has %q", got)
			}
		})
	}
}

func TestInitialWatchResetsAtAnotherCluster(t *testing.T) {
	t.Parallel()
	var replaced atomic.Bool
	n := newNode(t, func(w http.ResponseWriter, r *http.Request) {
		cluster, text := "new", keysAt("3", "b")
		if !replaced.Swap(true) {
			cluster, text = "old", keysAt("2", "a")
		} else if r.URL.Query().Get("from") != "1" {
			text = history{2: {"b"}}.lines(3)
		}
		w.Header().Set("Sett-Cluster", cluster)
		_, _ = io.WriteString(w, text)
	})
	w, err := dial(t, patience, n.URL).WatchPrefixes(t.Context(), []string{"a", "b"}, client.WatchOptions{Initial: true})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	if got := copyAt(t, w, 3); got != "b" {
		t.Errorf("the copy has %q", got)
	}
}

// East becomes a standby under a running watch, and ends it.
func TestWatchDoesNotStayAtAnOldSiteUnnoticed(t *testing.T) {
	t.Parallel()
	for _, initial := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			var writer atomic.Value
			writer.Store("east")
			site := func(id, keys string) http.HandlerFunc {
				return func(w http.ResponseWriter, r *http.Request) {
					w.Header().Set("Sett-Node", id)
					w.Header().Set("Sett-Cluster", id)
					w.Header().Set("Sett-Revision", "2")
					if writer.Load() != id {
						standbyIn(kv.StandbyFollowing)(w, r)
						return
					}
					if r.URL.Query().Get("initial") != "" {
						_, _ = io.WriteString(w, keys)
					}
					for writer.Load() == id && http.NewResponseController(w).Flush() == nil &&
						wait.For(r.Context(), 5*time.Second) {
						_, _ = io.WriteString(w, `{"type":"progress","revision":2}`+"\n")
					}
				}
			}
			c := inMemory(t, time.Minute, site("east", keysAt("2", "old")), site("west", keysAt("3", "new")))
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
			defer cancel()
			w, err := c.Watch(ctx, kv.Range{}, client.WatchOptions{Initial: initial})
			if err != nil {
				t.Fatal(err)
			}
			defer w.Close()
			writer.Store("west")
			for err == nil && w.Revision() != 3 {
				_, err = w.Next(ctx)
			}
			if initial && err != nil || !initial && !errors.Is(err, kv.ErrCompacted) {
				t.Errorf("with Initial %t: %v", initial, err)
			}
		})
	}
}
