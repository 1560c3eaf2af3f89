package diff

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/settkv/sett/internal/testing/long"
	"github.com/settkv/sett/kv"
)

// entries is a backup in memory.
type entries struct {
	list []kv.BackupEntry
	at   int
}

func (b *entries) Header() kv.BackupHeader { return kv.BackupHeader{} }
func (b *entries) Next() bool              { b.at++; return b.at <= len(b.list) }
func (b *entries) Entry() *kv.BackupEntry  { return &b.list[b.at-1] }
func (b *entries) Err() error              { return nil }
func (b *entries) Close()                  {}

// The changes that Changes returns make the live keys of the range equal to the backup, and touch no others.
func TestChangesUndoTheDifferences(t *testing.T) {
	now := time.UnixMilli(1_000_000)
	seed := long.Seed(t)
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 1))
	for range long.Size(5, 20) {
		item := func(rev int) kv.Item {
			it := kv.Item{Key: fmt.Sprintf("%c/%d", 'a'+rng.IntN(3), rng.IntN(30)), Value: []byte{byte(rng.IntN(3))}, ModRevision: kv.Revision(rev)}
			if rng.IntN(4) == 0 {
				it.ExpiresAt = now.Add(time.Duration(rng.IntN(4)-2) * time.Second)
			}
			return it
		}
		var list []kv.BackupEntry
		wanted, live := map[string]kv.Item{}, map[string]kv.Item{}
		for rev := range 100 {
			e := kv.BackupEntry{Item: item(rev + 1), Deleted: rng.IntN(4) == 0}
			list = append(list, e)
			if wanted[e.Item.Key] = e.Item; e.Deleted || !e.Item.ExpiresAt.IsZero() && e.Item.ExpiresAt.Before(now) {
				delete(wanted, e.Item.Key)
			}
			other := item(0)
			live[other.Key] = other
		}
		r := kv.PrefixRange("b")
		x, err := Open(&entries{list: list}, r, now)
		if err != nil {
			t.Fatal(err)
		}
		keys := slices.DeleteFunc(slices.Sorted(maps.Keys(live)), func(k string) bool { return !r.Contains(k) })
		found := 0
		err = x.Compare(func() (*kv.Item, error) {
			if len(keys) == 0 {
				return nil, nil
			}
			it := live[keys[0]]
			keys = keys[1:]
			return &it, nil
		}, func(string, Kind) { found++ })
		if err != nil {
			t.Fatal(err)
		}
		changes := 0
		for c, err := range x.Changes(context.Background(), &entries{list: list}) {
			if err != nil {
				t.Fatal(err)
			}
			changes++
			if !r.Contains(c.Item.Key) {
				t.Errorf("%q is changed, which lies outside the range", c.Item.Key)
			}
			if live[c.Item.Key] = c.Item; c.Delete {
				delete(live, c.Item.Key)
			}
		}
		if err := x.Close(); err != nil {
			t.Fatal(err)
		}
		if changes != found {
			t.Errorf("%d changes for %d differences", changes, found)
		}
		for _, m := range []map[string]kv.Item{wanted, live} {
			maps.DeleteFunc(m, func(k string, _ kv.Item) bool { return !r.Contains(k) })
			for k, it := range m {
				it.ModRevision = 0
				m[k] = it
			}
		}
		if fmt.Sprint(wanted) != fmt.Sprint(live) {
			t.Errorf("%v\nwant %v", live, wanted)
		}
	}
}

// A key that comes back without its lease must still end, or it would hold a lock forever.
func TestLeasedKeysComeBackWithAnExpiry(t *testing.T) {
	list := []kv.BackupEntry{
		{Item: kv.Item{Key: "detached", Lease: 7}, LeaseTTL: time.Hour},
		{Item: kv.Item{Key: "same", Lease: 7}, LeaseTTL: time.Hour},
		{Item: kv.Item{Lease: 8}, LeaseTTL: time.Hour},
	}
	live := &entries{list: []kv.BackupEntry{{Item: kv.Item{Key: "detached"}}, list[1]}}
	start := time.Now()
	x, err := Open(&entries{list: list}, kv.Range{}, start)
	if err != nil {
		t.Fatal(err)
	}
	defer x.Close()
	var differ []string
	if err := x.Compare(func() (*kv.Item, error) {
		if !live.Next() {
			return nil, nil
		}
		return &live.Entry().Item, nil
	}, func(key string, _ Kind) { differ = append(differ, key) }); err != nil || !slices.Equal(differ, []string{"detached"}) {
		t.Fatalf("the keys %q differ: %v", differ, err)
	}
	var puts []kv.Item
	for c, err := range x.Changes(t.Context(), &entries{list: list}) {
		if err != nil {
			t.Fatal(err)
		}
		puts = append(puts, c.Item)
	}
	if len(puts) != 1 || puts[0].Lease != 0 || puts[0].ExpiresAt.Before(start.Add(time.Hour)) {
		t.Errorf("got %+v, want one put that expires in an hour", puts)
	}
}

func TestClaimsOfLocksAreNoDifferences(t *testing.T) {
	claim := func(lease kv.LeaseID) kv.Item { return kv.Item{Key: kv.ClaimKey("lock", lease), Lease: lease} }
	x, err := Open(&entries{list: []kv.BackupEntry{{Item: claim(1)}, {Item: claim(2)}}}, kv.Range{}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	defer x.Close()
	live := []*kv.Item{new(claim(3)), nil}
	next := func() (it *kv.Item, _ error) {
		it, live = live[0], live[1:]
		return it, nil
	}
	if err := x.Compare(next, func(key string, _ Kind) { t.Errorf("%s differs", key) }); err != nil {
		t.Fatal(err)
	}
}
