package engine

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

// wantCached fails unless GetCached returns want for key, twice. An empty want stands for a missing key.
func wantCached(t *testing.T, r *Reader, key, want string) {
	t.Helper()
	for range 2 {
		v, found, err := r.GetCached([]byte(key))
		if err != nil || string(v) != want || found != (want != "") {
			t.Fatalf("%s is %.20q, %v, %v; want %.20q", key, v, found, err, want)
		}
		clear(v) // the caller owns it
	}
}

func TestCachedRowsFollowCommits(t *testing.T) {
	t.Parallel()
	e := open(t, freshDir(t))
	values := []string{"", "a", "longer", "b", "", "c", strings.Repeat("d", maxRowBytes), "e"}
	var readers []*Reader
	for _, v := range values {
		commitAll(t, e, "", entry{key: "k", value: v, del: v == ""})
		readers = append(readers, read(t, e))
		for i, r := range readers { // the old readers come first, and must not fill the cache
			wantCached(t, r, "k", values[i])
		}
	}
	commitAll(t, e, "", put("k", "f"))
	if v, found := e.rows.get([]byte("k"), e.newest.Load().seq); !found || string(v) != "f" {
		t.Errorf("after an overwrite the cache has %q, %v", v, found)
	}
	commitAll(t, e, "", put("k", ""))
	for range 2 {
		if v, found, err := read(t, e).GetCached([]byte("k")); len(v) != 0 || !found || err != nil {
			t.Errorf("an empty value is read as %q, %v, %v", v, found, err)
		}
	}
	readers[0].Close()
	if _, _, err := readers[0].GetCached([]byte("k")); !errors.Is(err, ErrClosed) {
		t.Errorf("a closed reader returned %v", err)
	}
}

func TestCachedRowsIgnoreADiscardedCommit(t *testing.T) {
	t.Parallel()
	e := open(t, freshDir(t))
	keys := []string{"changed", "deleted", "unread"}
	commitAll(t, e, "", put(keys[0], "old"), put(keys[1], "old"), put(keys[2], "old"))
	check := func(keys []string) {
		t.Helper()
		for _, key := range keys {
			wantCached(t, read(t, e), key, "old")
		}
	}
	check(keys[:2])
	w := begin(t, e)
	write(w, put(keys[0], "new"), del(keys[1]), put(keys[2], "new"))
	for i := 0; w.lists == 0; i++ {
		write(w, put(fmt.Sprint("filler", i), strings.Repeat("x", MaxValueBytes)))
	}
	check(keys)
	w.Discard()
	check(keys)
	commitAll(t, e, "", put("other", "x"))
	check(keys)
}

func TestRowCacheIsBounded(t *testing.T) {
	t.Parallel()
	var c rowCache
	var grown []writtenKey
	check := func() {
		t.Helper()
		held := 0
		for key, r := range c.rows {
			held += r.bytes(len(key))
		}
		if held != c.bytes || held > rowCacheBytes || held < rowCacheBytes/2 {
			t.Fatalf("the rows take %d bytes and count for %d; the limit is %d", held, c.bytes, rowCacheBytes)
		}
	}
	big := make([]byte, maxRowBytes/2)
	for i := range 4 * rowCacheBytes / len(big) {
		key := fmt.Append(nil, i)
		c.offer(key, big[:len(big)/2], 0)
		grown = append(grown, writtenKey{key: key, value: big[:i%len(big)]})
	}
	check()
	c.update(grown, 2)
	check()
}
