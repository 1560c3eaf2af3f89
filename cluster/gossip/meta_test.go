package gossip

import (
	"bytes"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/settkv/sett/test/property"
)

func testMeta() Meta {
	return Meta{
		Name: "n1", ClusterID: "1b4e28ba-2fa1-41d2-883f-0016d3cca427", RaftAddr: "10.0.0.1:7000", HTTPAddr: "10.0.0.1:8080",
		Version: "1.2.3", Expect: 3, Nonvoter: true, Removed: true,
	}
}

func TestMetaRoundTrip(t *testing.T) {
	property.Check(t, func(rt *rapid.T) {
		s := rapid.StringN(0, 30, 60)
		m := Meta{
			Name: rapid.StringN(1, 30, 60).Draw(rt, "name"), ClusterID: s.Draw(rt, "cluster"), RaftAddr: s.Draw(rt, "raft"), HTTPAddr: s.Draw(rt, "http"),
			Version: s.Draw(rt, "version"), Expect: rapid.IntRange(0, 64).Draw(rt, "expect"),
			Nonvoter: rapid.Bool().Draw(rt, "nonvoter"),
			Promised: rapid.Bool().Draw(rt, "promised"), Removed: rapid.Bool().Draw(rt, "removed"),
		}
		b, err := m.encode()
		if err != nil {
			rt.Fatal(err)
		}
		if got, err := decodeMeta(b); err != nil || got != m {
			rt.Fatalf("%+v became %+v, %v", m, got, err)
		}
		// A later version may add fields.
		if got, err := decodeMeta(append(b, 200, 3, 'n', 'e', 'w')); err != nil || got != m {
			rt.Fatalf("with an unknown field: %+v, %v", got, err)
		}
	})
}

func TestMetaLimits(t *testing.T) {
	m := testMeta()
	m.Name = strings.Repeat("x", maxMetaBytes)
	if _, err := m.encode(); err == nil || !strings.Contains(err.Error(), "shorten") {
		t.Errorf("too long a name: %v", err)
	}
	good, err := testMeta().encode()
	if err != nil {
		t.Fatal(err)
	}
	for name, b := range map[string][]byte{
		"nothing": nil, "other version": append([]byte{9}, good[1:]...), "no name": {metaVersion}, "cut": good[:len(good)-1],
		"length beyond": {metaVersion, tagName, 0xff, 0xff, 0x03, 'a'}, "twice": {metaVersion, tagName, 1, 'a', tagName, 1, 'b'},
		"wide flags": {metaVersion, tagName, 1, 'a', tagFlags, 2, 0, 0}, "huge": bytes.Repeat([]byte{metaVersion}, maxMetaBytes+1),
	} {
		if m, err := decodeMeta(b); err == nil {
			t.Errorf("%s: accepted as %+v", name, m)
		}
	}
}

// decodeMeta must either reject its input or return metadata that can be encoded again.
func FuzzGossipMeta(f *testing.F) {
	b, err := testMeta().encode()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	f.Add([]byte{metaVersion, tagName, 1, 'a', tagExpect, 1, 3})
	f.Add([]byte{metaVersion, tagName, 0x80})
	f.Fuzz(func(t *testing.T, raw []byte) {
		m, err := decodeMeta(raw)
		if err != nil {
			return
		}
		if m.Name == "" || len(raw) > maxMetaBytes {
			t.Errorf("accepted %+v", m)
		}
		b, err := m.encode()
		if err != nil {
			t.Fatalf("%+v: %v", m, err)
		}
		if again, err := decodeMeta(b); err != nil || again != m {
			t.Errorf("%+v became %+v, %v", m, again, err)
		}
	})
}

func TestOriginTravelsIfItFits(t *testing.T) {
	files := strings.Repeat("\x80", 23)
	for name, want := range map[string]string{"n": files, strings.Repeat("n", 500): ""} {
		b, err := Meta{Name: name, Origin: files}.encode()
		if err != nil {
			t.Fatal(err)
		}
		if got, err := decodeMeta(b); err != nil || got.Origin != want {
			t.Errorf("got %q, %v, want %q", got.Origin, err, want)
		}
	}
}
