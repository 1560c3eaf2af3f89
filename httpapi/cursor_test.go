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
	f.Add(encodeCursor(l, 7, kv.Scan{Range: kv.Range{Start: "b", End: "c"}}), false, "a", "c", "")
	f.Add("", true, "", "", "/")
	f.Add("AQAAAAAAAAAB", false, "a", "", "")
	f.Fuzz(func(t *testing.T, text string, reverse bool, start, end, delimiter string) {
		l := &listing{scan: kv.Scan{Range: kv.Range{Start: start, End: end}, Reverse: reverse, Delimiter: delimiter}}
		rev, rest, err := decodeCursor(l, text)
		if err != nil {
			var e *kv.Error
			if !errors.As(err, &e) || e.Code != kv.CodeInvalidArgument {
				t.Fatalf("error %v", err)
			}
			return
		}
		if rev == 0 || rest.Range.Empty() || encodeCursor(l, rev, rest) != text {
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
		text := encodeCursor(l, 77, rest)
		rev, got, err := decodeCursor(l, text)
		if err != nil || rev != 77 || got != rest {
			t.Fatalf("%v %d %+v, want %+v", err, rev, got, rest)
		}
		raw, err := base64.RawURLEncoding.DecodeString(text)
		if err != nil {
			t.Fatal(err)
		}
		for bit := range len(raw) * 8 {
			bad := slices.Clone(raw)
			bad[bit/8] ^= 1 << (bit % 8)
			if _, _, err := decodeCursor(l, base64.RawURLEncoding.EncodeToString(bad)); err == nil {
				t.Errorf("the cursor is accepted with bit %d changed", bit)
			}
		}
	}
}
