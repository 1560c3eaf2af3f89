package httpapi

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/property"
)

// A stamp changes no result, so a node that takes it for a part of the bound continues the listing correctly.
func TestStampKeepsTheRestOfAListing(t *testing.T) {
	key := rapid.Map(rapid.SliceOfN(rapid.SampledFrom([]string{"\x00", "/", "0", "a", "\xff"}), 1, 4), func(parts []string) string { return strings.Join(parts, "") })
	property.Check(t, func(t *rapid.T) {
		keys := rapid.SliceOfNDistinct(key, 2, 12, rapid.ID[string]).Draw(t, "keys")
		q, grouped := kv.Scan{Reverse: rapid.Bool().Draw(t, "reverse")}, rapid.Bool().Draw(t, "grouped")
		if slices.Sort(keys); q.Reverse {
			slices.Reverse(keys)
		}
		entry := func(key string) kv.ScanEntry {
			if dir, _, ok := strings.Cut(key, "/"); ok && grouped {
				return kv.ScanEntry{CommonPrefix: dir + "/"}
			}
			return kv.ScanEntry{Item: kv.Item{Key: key}}
		}
		for _, last := range keys {
			rest, ok := q.Rest(entry(last))
			next := slices.IndexFunc(keys, rest.Range.Contains)
			if !ok || next < 0 {
				continue
			}
			got := stamped("ours", 7, rest, entry(keys[next]))
			for _, key := range keys {
				if got.Range.Contains(key) != rest.Range.Contains(key) {
					t.Fatalf("after %q, the stamp changes %q to %q, and so the result %q", last, rest.Range, got.Range, key)
				}
			}
			if err := checkStamp("ours", 7, got); err != nil {
				t.Fatal(err)
			}
			if err := checkStamp("theirs", 7, got); errors.Is(err, kv.ErrCompacted) != (got != rest) {
				t.Fatalf("bound %q at another cluster: %v", boundOf(got), err)
			}
		}
	})
}

func TestLongBoundWithoutStampIsAccepted(t *testing.T) {
	if err := checkStamp("ours", 7, kv.Scan{Range: kv.Range{Start: strings.Repeat("k", 2*stampBytes)}}); err != nil {
		t.Error(err)
	}
}

func TestCursorBetweenOrdinaryKeysHasAStamp(t *testing.T) {
	for _, c := range []struct {
		reverse    bool
		last, next string
	}{{false, "a", "b"}, {true, "b", "a"}} {
		rest, _ := kv.Scan{Reverse: c.reverse}.Rest(kv.ScanEntry{Item: kv.Item{Key: c.last}})
		rest = stamped("ours", 7, rest, kv.ScanEntry{Item: kv.Item{Key: c.next}})
		for cluster, want := range map[string]error{"ours": nil, "theirs": kv.ErrCompacted, "": kv.ErrNotReady} {
			if err := checkStamp(cluster, 7, rest); !errors.Is(err, want) {
				t.Errorf("%+v at cluster %q: got %v, want %v", c, cluster, err, want)
			}
		}
	}
}

func checkStamp(cluster string, rev kv.Revision, rest kv.Scan) error {
	return cursor{rev: rev, rest: rest}.checkCluster(cluster)
}
