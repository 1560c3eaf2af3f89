//go:build linux

package soak

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/testing/blackbox"
)

// watcher rebuilds the keys of a load from the events of a watch. Each write of the load changes one key.
type watcher struct {
	listing // its revision is the last complete one
	events  int
}

// follow watches the keys of a load until ctx ends. It resumes at the next node every second, and after each failure.
func (w *watcher) follow(ctx context.Context, l *load, nodes []*node) {
	for i := 0; sleep.For(ctx, 100*time.Millisecond); i++ {
		w.followAt(ctx, l, nodes[i%len(nodes)])
	}
}

func (w *watcher) followAt(ctx context.Context, l *load, n *node) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	url := fmt.Sprintf("%s/v1/watch?prefix=%s&from=%d", n.URL, l.prefix, w.revision+1)
	resp, err := blackbox.Request{Method: http.MethodGet}.Open(ctx, blackbox.Client(), url)
	if err != nil {
		return
	}
	defer resp.Body.Close()
	for lines := bufio.NewReader(resp.Body); resp.StatusCode == http.StatusOK; {
		text, err := lines.ReadBytes('\n')
		if err != nil {
			return
		}
		if complaint := w.apply(text); complaint != "" {
			l.ledger.Violate("watch through %s: %s", n.ID, complaint)
		}
	}
}

// apply applies one line of a watch. It returns a complaint if the line can't follow the earlier ones.
func (w *watcher) apply(text []byte) (complaint string) {
	var e line
	if err := json.Unmarshal(text, &e); err != nil {
		return fmt.Sprintf("the line %.100q: %v", text, err)
	}
	return w.take(e)
}

// take is apply for a decoded line.
func (w *watcher) take(e line) (complaint string) {
	if e.Type == "progress" {
		w.revision = max(w.revision, e.Revision)
	}
	if e.Type != "put" && e.Type != "delete" {
		return ""
	}
	before, now := w.keys[e.key()], blackbox.Seen{}
	if e.Type == "put" {
		now = e.seen()
	}
	if e.Revision <= w.revision || now.Exists && now.Version != before.Version+1 || !now.Exists && !before.Exists {
		complaint = fmt.Sprintf("%s of %s with revision %d and version %d follows revision %d and version %d",
			e.Type, e.key(), e.Revision, now.Version, w.revision, before.Version)
	}
	w.keys[e.key()], w.revision = now, e.Revision
	w.events++
	return complaint
}

// agrees checks that the watch has shown the keys of got under prefix, as far as it has come.
func (w *watcher) agrees(got listing, prefix string) error {
	err := compare(got, w.listing, func(key string, listed, watched blackbox.Seen) string {
		if !strings.HasPrefix(key, prefix) || !listed.Exists || listed.Revision > w.revision {
			return ""
		}
		return differs(key, listed, watched)
	})
	if err != nil {
		return fmt.Errorf("a watch up to revision %d missed changes, or showed wrong ones:\n%w", w.revision, err)
	}
	return nil
}
