//go:build linux

package soak

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/settkv/sett/test/blackbox"
)

const (
	// loosePrefix is the prefix of keys that are in no ledger. They only have to be equal on all nodes.
	loosePrefix = "loose/"
	// stillKeys is the number of small keys that are written once and stay for the whole run.
	stillKeys = 1000
	// keptLoads is the number of loads whose keys stay in the cluster.
	keptLoads = 3
)

// stillKey returns the name of a key that stays for the whole run. The names share no suffix, so a table stores each one almost whole.
func stillKey(i int) string {
	sum := sha256.Sum256(fmt.Append(nil, i))
	return fmt.Sprintf("still/%x", sum[:12])
}

// listing is all keys of a node at one revision.
type listing struct {
	revision uint64
	keys     map[string]blackbox.Seen
}

// line is a line of a listing or of a watch.
type line struct {
	Type, Key, Value  string
	KeyBytes          []byte `json:"key_base64"`
	ValueBytes        []byte `json:"value_base64"`
	ModRevision       uint64 `json:"mod_revision"`
	Version, Revision uint64
	End               bool
	Error             json.RawMessage
}

func (l line) key() string { return l.Key + string(l.KeyBytes) }

func (l line) seen() blackbox.Seen {
	return blackbox.Seen{Exists: true, Value: append(l.ValueBytes, l.Value...), Revision: l.ModRevision, Version: l.Version}
}

// list reads all keys through the node, linearizably.
func (n *node) list(ctx context.Context) (listing, error) { return n.listWith(ctx, "") }

// listWith is list with more parameters, each after an ampersand.
func (n *node) listWith(ctx context.Context, parameters string) (listing, error) {
	body, err := call(ctx, http.MethodGet, n.URL+"/v1/kv?timeout=2s"+parameters, nil)
	if err != nil {
		return listing{}, err
	}
	keys := map[string]blackbox.Seen{}
	for text := range bytes.Lines(body) {
		var l line
		switch err := json.Unmarshal(text, &l); {
		case err != nil || l.Error != nil:
			return listing{}, fmt.Errorf("the listing of %s has the line %.300s", n.ID, text)
		case l.End:
			return listing{l.Revision, keys}, nil
		}
		keys[l.key()] = l.seen()
	}
	return listing{}, fmt.Errorf("the listing of %s has no end", n.ID)
}

// listAll returns the keys of the cluster, and checks that all nodes have the same keys and digest. No load may run.
func (r *run) listAll(ctx context.Context) (listing, error) { return r.listAllWith(ctx, "") }

// listAllWith is listAll with the parameters of listWith.
func (r *run) listAllWith(ctx context.Context, parameters string) (listing, error) {
	all := make([]listing, r.voters)
	err := r.await(ctx, "all nodes to list the same revision", func(ctx context.Context) (err error) {
		for i, n := range r.nodes {
			if all[i], err = n.listWith(ctx, parameters); err != nil {
				return err
			}
			if all[i].revision != all[0].revision {
				return fmt.Errorf("%s is at %d, %s at %d", r.nodes[0].ID, all[0].revision, n.ID, all[i].revision)
			}
		}
		return nil
	})
	if err != nil {
		return listing{}, err
	}
	for i := 1; i < r.voters; i++ {
		if err := compare(all[0], all[i], differs); err != nil {
			return listing{}, fmt.Errorf("%s differs from %s at revision %d:\n%w", r.nodes[i].ID, r.nodes[0].ID, all[0].revision, err)
		}
	}
	ctx, cancel := r.clock.within(ctx, patience)
	defer cancel()
	_, err = blackbox.AwaitEqual(ctx, urls(r.nodes))
	return all[0], err
}

// compare calls check for each key of either listing, and returns its first complaints.
func compare(want, got listing, check func(key string, want, got blackbox.Seen) string) error {
	var bad []string
	keys := slices.AppendSeq(slices.Collect(maps.Keys(want.keys)), maps.Keys(got.keys))
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		if complaint := check(key, want.keys[key], got.keys[key]); complaint != "" {
			bad = append(bad, complaint)
		}
	}
	if len(bad) == 0 {
		return nil
	}
	const most = 10
	if len(bad) > most {
		bad = append(bad[:most], fmt.Sprintf("and %d more", len(bad)-most))
	}
	return errors.New(strings.Join(bad, "\n"))
}

// differs describes the difference between two states of a key, or returns "".
func differs(key string, want, got blackbox.Seen) string {
	if want.Exists == got.Exists && want.Revision == got.Revision && want.Version == got.Version && bytes.Equal(want.Value, got.Value) {
		return ""
	}
	describe := func(s blackbox.Seen) string {
		if !s.Exists {
			return "no such key"
		}
		return fmt.Sprintf("%d bytes %.24q of revision %d and version %d", len(s.Value), s.Value, s.Revision, s.Version)
	}
	return fmt.Sprintf("%q: want %s, found %s", key, describe(want), describe(got))
}

// content is what the cluster must hold: the keys of the last check, and the loads that wrote them.
type content struct {
	listing
	loads []*load
}

// unchanged checks that got has the keys of the last check and no others. It ignores the keys under the prefix except.
func (c content) unchanged(got listing, except string) error {
	if got.revision < c.revision {
		return fmt.Errorf("the revision went back from %d to %d", c.revision, got.revision)
	}
	return compare(c.listing, got, func(key string, want, got blackbox.Seen) string {
		if strings.HasPrefix(key, loosePrefix) || strings.HasPrefix(key, except) {
			return ""
		}
		complaint := differs(key, want, got)
		// A write of unknown outcome may arrive after the check of its round.
		late := func(l *load) bool { return strings.HasPrefix(key, l.prefix) && l.ledger.Check(key, got) == "" }
		if complaint != "" && (!got.Exists || got.Revision > c.revision) && slices.ContainsFunc(c.loads, late) {
			return ""
		}
		return complaint
	})
}

// after checks that got is the content with the writes of a stopped load, and returns it as the new content.
func (c content) after(l *load, got listing) (content, error) {
	written := listing{keys: map[string]blackbox.Seen{}}
	for _, key := range l.ledger.Keys() {
		written.keys[key] = blackbox.Seen{}
	}
	err := errors.Join(c.unchanged(got, l.prefix), compare(written, got, func(key string, _, got blackbox.Seen) string {
		if !strings.HasPrefix(key, l.prefix) {
			return ""
		}
		return l.ledger.Check(key, got)
	}))
	if err != nil {
		return c, fmt.Errorf("keys are lost or wrong:\n%w", err)
	}
	return content{got, append(slices.Clone(c.loads), l)}, nil
}

// sameValues checks that got has the keys and values of want, at any revisions.
func sameValues(want, got listing) error {
	return compare(want, got, func(key string, want, got blackbox.Seen) string {
		if strings.HasPrefix(key, loosePrefix) || want.Exists == got.Exists && bytes.Equal(want.Value, got.Value) {
			return ""
		}
		return differs(key, want, got)
	})
}

// writeStillKeys gives the empty cluster its first content.
func (r *run) writeStillKeys(ctx context.Context) error {
	want := listing{keys: map[string]blackbox.Seen{}}
	var lines []byte
	for i := range stillKeys {
		want.keys[stillKey(i)] = blackbox.Seen{Exists: true, Value: fmt.Append(nil, i)}
		lines = fmt.Appendf(lines, `{"key":%q,"value":"%d"}`+"\n", stillKey(i), i)
	}
	_, err := r.insist(ctx, http.MethodPost, "/v1/kv", lines)
	if err != nil {
		return err
	}
	want.keys[mortalKey] = blackbox.Seen{Exists: true, Value: []byte("x")}
	mortal := fmt.Sprint("/v1/kv/", mortalKey, "?ttl=", mortalTTL)
	if _, err := r.insist(ctx, http.MethodPut, mortal, []byte("x")); err != nil {
		return err
	}
	if r.content.listing, err = r.listAll(ctx); err != nil {
		return err
	}
	return sameValues(want, r.content.listing)
}

// deleteOldKeys deletes the loose keys and those of old loads, so that the data stays small.
func (r *run) deleteOldKeys(ctx context.Context) error {
	prefixes := []string{loosePrefix}
	for ; len(r.content.loads) > keptLoads; r.content.loads = r.content.loads[1:] {
		prefixes = append(prefixes, r.content.loads[0].prefix)
	}
	for _, prefix := range prefixes {
		if _, err := r.insist(ctx, http.MethodDelete, "/v1/kv?prefix="+prefix, nil); err != nil {
			return err
		}
		maps.DeleteFunc(r.content.keys, func(key string, _ blackbox.Seen) bool { return strings.HasPrefix(key, prefix) })
	}
	return nil
}
