//go:build linux

package soak

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/blackbox"
)

// mirror is a copy that a watch with initial=1 keeps through the faults of a round, restores included.
type mirror struct {
	watcher  // its revision is 0 while the keys are incomplete
	prefixes []string
	wrong    error // the first line that could not follow the earlier ones
}

// follow keeps the copy until ctx ends. It moves to the next node after a second or a random number of lines, which may
// be within the keys. At times it asks for the keys again, so that they meet writes and faults.
func (m *mirror) follow(ctx context.Context, nodes []*node, rng *rand.Rand) {
	for i := 0; wait.For(ctx, 100*time.Millisecond); i++ {
		if rng.IntN(8) == 0 {
			m.revision = 0
		}
		left := rng.IntN(400)
		m.read(ctx, nodes[i%len(nodes)], func() bool { left--; return left < 0 })
	}
}

// read applies the lines of a watch at n, for a second or until enough returns true.
func (m *mirror) read(ctx context.Context, n *node, enough func() bool) {
	query := fmt.Sprintf("initial=1&from=%d&prefix=%s", m.revision+1, strings.Join(m.prefixes, "&prefix="))
	for text := range n.watchLines(ctx, query) {
		if m.wrong != nil || enough() {
			return
		}
		var l line
		switch m.wrong = json.Unmarshal(text, &l); {
		case l.Type == "reset":
			m.listing = listing{keys: map[string]blackbox.Seen{}}
		case l.Type == "synced":
			m.revision = l.Revision
		case l.Type == "put" && m.revision == 0:
			m.keys[l.key()] = l.seen()
		default:
			if complaint := m.take(l); complaint != "" {
				m.wrong = fmt.Errorf("a watch with initial=1 through %s: %s", n.ID, complaint)
			}
		}
	}
}

// checkMirror checks that the copy of a stopped load becomes equal to the store. m may be nil.
func (r *run) checkMirror(ctx context.Context, m *mirror) error {
	if m == nil {
		return nil
	}
	err := r.await(ctx, "the copy of a watch to equal the store", func(ctx context.Context) error {
		want, err := r.nodes[0].list(ctx)
		if err != nil || m.wrong != nil {
			return err
		}
		maps.DeleteFunc(want.keys, func(key string, _ blackbox.Seen) bool {
			return !slices.ContainsFunc(m.prefixes, func(p string) bool { return strings.HasPrefix(key, p) })
		})
		m.read(ctx, r.nodes[0], func() bool { return m.revision != 0 && compare(want, m.listing, differs) == nil })
		return compare(want, m.listing, differs)
	})
	r.tally.events += m.events
	return cmp.Or(m.wrong, err)
}
