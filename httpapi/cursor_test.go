package httpapi

import (
	"encoding/base64"
	"errors"
	"slices"
	"testing"

	"github.com/settkv/sett/kv"
)

func FuzzCursor(f *testing.F) {
	l := &listing{scan: kv.Scan{Range: kv.Range{Start: "a", End: "c"}}}
	rest := kv.Scan{Range: kv.Range{Start: "b", End: "c"}}
	f.Add(encodeCursor(l, cursor{7, rest, ""}), false, "a", "c", "")
	f.Add(encodeCursor(l, cursor{7, rest, clusterHash("ours")}), false, "a", "c", "")
	f.Add("", true, "", "", "/")
	f.Add("AQAAAAAAAAAB", false, "a", "", "")
	f.Fuzz(func(t *testing.T, text string, reverse bool, start, end, delimiter string) {
		l := &listing{scan: kv.Scan{Range: kv.Range{Start: start, End: end}, Reverse: reverse, Delimiter: delimiter}}
		c, err := decodeCursor(l, text)
		rev, rest := c.rev, c.rest
		if err != nil {
			var e *kv.Error
			if !errors.As(err, &e) || e.Code != kv.CodeInvalidArgument {
				t.Fatalf("error %v", err)
			}
			return
		}
		if rev == 0 || rest.Range.Empty() || encodeCursor(l, c) != text {
			t.Fatalf("cursor %q: revision %d, rest %+v", text, rev, rest)
		}
		if rest.Range.Start < start || (end != "" && (rest.Range.End == "" || rest.Range.End > end)) {
			t.Fatalf("cursor %q leads out of the range: %+v", text, rest)
		}
	})
}

// A cursor resumes a listing exactly where it stopped; a modified cursor is rejected.
func TestCursor(t *testing.T) {
	for _, l := range []*listing{
		{scan: kv.Scan{Range: kv.Range{Start: "a", End: "z"}}},
		{scan: kv.Scan{Range: kv.Range{Start: "a", End: "z"}, Reverse: true, KeysOnly: true, Delimiter: "/", Prefix: "a"}},
	} {
		rest, _ := l.scan.Rest(kv.ScanEntry{Item: kv.Item{Key: "m\xff\x00"}})
		for _, want := range []cursor{{77, rest, ""}, {77, rest, clusterHash("ours")}} {
			text := encodeCursor(l, want)
			got, err := decodeCursor(l, text)
			if err != nil || got != want {
				t.Fatalf("%v %+v, want %+v", err, got, want)
			}
			raw, err := base64.RawURLEncoding.DecodeString(text)
			if err != nil {
				t.Fatal(err)
			}
			for bit := range len(raw) * 8 {
				bad := slices.Clone(raw)
				bad[bit/8] ^= 1 << (bit % 8)
				if _, err := decodeCursor(l, base64.RawURLEncoding.EncodeToString(bad)); err == nil {
					t.Errorf("the cursor is accepted with bit %d changed", bit)
				}
			}
		}
	}
}

// Released versions write this cursor for the listing of all keys, after the key "a" at revision 7.
func TestCursorOfVersion1IsUnchanged(t *testing.T) {
	const text = "AQAAAAAAAAAHYQB7ZHRYUjpEpA"
	want := cursor{rev: 7, rest: kv.Scan{Range: kv.Range{Start: "a\x00"}}}
	got, err := decodeCursor(&listing{}, text)
	if err != nil || got != want || got.checkCluster("ours") != nil {
		t.Errorf("got %+v, %v", got, err)
	}
}
