package formation

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/settkv/sett/kv"
)

func testDurable() *durable {
	return &durable{
		ClusterID: "1b4e28ba-2fa1-41d2-883f-0016d3cca427", Founders: []Founder{testFounder("a"), testFounder("b")},
		Started: true, Seeds: []string{"a:7946"}, Removed: true, FeatureLevel: 2,
	}
}

func TestStateSurvives(t *testing.T) {
	dir := t.TempDir()
	s, err := OpenState(dir)
	if err != nil || s.ClusterID() != "" || s.Removed() || s.Started() {
		t.Fatalf("an empty directory: %+v, %v", s.load(), err)
	}
	if _, err := os.Stat(filepath.Join(dir, stateFile)); err == nil {
		t.Error("reading wrote a file")
	}
	want := testDurable()
	if err := s.update(func(d *durable) { *d = *want }); err != nil {
		t.Fatal(err)
	}
	again, err := OpenState(dir)
	if err != nil || !reflect.DeepEqual(again.load(), want) {
		t.Fatalf("read back %+v, %v", again.load(), err)
	}
	// A refused change leaves the state unchanged.
	if err := again.SetClusterID("other"); !errors.Is(err, kv.ErrConflict) || again.ClusterID() != want.ClusterID {
		t.Errorf("another cluster id: %v", err)
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 1 {
		t.Errorf("left behind: %v, %v", entries, err)
	}
}

func TestFailedWriteLeavesStateUnchanged(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "gone")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	s, err := OpenState(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(dir); err != nil {
		t.Fatal(err)
	}
	if err := s.SetClusterID("X"); err == nil || s.ClusterID() != "" {
		t.Errorf("%v, cluster id %q", err, s.ClusterID())
	}
}

// Later versions must still read format version 1.
func TestStateGolden(t *testing.T) {
	golden, err := os.ReadFile(filepath.Join("testdata", "cluster-v1.json"))
	if err != nil {
		t.Fatal(err)
	}
	d, err := decodeState(golden)
	if err != nil || !reflect.DeepEqual(d, testDurable()) {
		t.Errorf("decoded %+v, %v", d, err)
	}
	if got := encodeState(testDurable()); !bytes.Equal(got, golden) {
		t.Errorf("encoded\n%swant\n%s", got, golden)
	}
}

func TestEveryCorruptByteIsDetected(t *testing.T) {
	dir := t.TempDir()
	good := encodeState(testDurable())
	path := filepath.Join(dir, stateFile)
	for i := range len(good) - 1 { // the last byte is a newline
		for _, bad := range [][]byte{good[:i], append(append(bytes.Clone(good[:i]), good[i]^1), good[i+1:]...)} {
			if err := os.WriteFile(path, bad, 0o600); err != nil {
				t.Fatal(err)
			}
			if s, err := OpenState(dir); !errors.Is(err, kv.ErrCorruption) {
				t.Fatalf("byte %d corrupt: %v, %+v", i, err, s)
			}
		}
	}
	for name, raw := range map[string]string{
		"another version": strings.Replace(string(good), `"version":1`, `"version":2`, 1),
		"trailing":        string(good) + "{}",
		"unknown field":   strings.Replace(string(good), `"version":1`, `"version":1,"x":1`, 1),
		"promise and id": string(encodeState(&durable{
			ClusterID: "X", Promise: &Promise{Proposer: "a", ClusterID: "Y", Founders: []Founder{{}}},
		})),
		"incomplete":        string(encodeState(&durable{Promise: &Promise{}})),
		"far too long":      strings.Repeat(" ", maxStateBytes+1),
		"something else":    `{"magic":"x","version":1,"sha256":"","body":{}}`,
		"nothing, in a way": "",
	} {
		if d, err := decodeState([]byte(raw)); err == nil {
			t.Errorf("%s: accepted as %+v", name, d)
		}
	}
}

// FuzzState tries arbitrary files, and arbitrary bodies with a correct checksum.
func FuzzState(f *testing.F) {
	f.Add(encodeState(testDurable()))
	f.Add(encodeState(&durable{Promise: &Promise{Proposer: "a", ClusterID: "X", Founders: []Founder{testFounder("a")}}}))
	f.Add([]byte(`{"cluster_id":"X","founders":[],"started":true}`))
	f.Add([]byte(`{"promise":{"proposer":"a","cluster_id":"X","founders":[{"id":"a"}]}}`))
	f.Fuzz(func(t *testing.T, raw []byte) {
		sum := sha256.Sum256(raw)
		for _, file := range [][]byte{raw, fmt.Appendf(nil, `{"magic":%q,"version":1,"sha256":"%x","body":%s}`, stateMagic, sum, raw)} {
			d, err := decodeState(file)
			if err != nil {
				continue
			}
			good := encodeState(d)
			again, err := decodeState(good)
			if err != nil || !bytes.Equal(encodeState(again), good) {
				t.Errorf("%s became %+v, %v", good, again, err)
			}
		}
	})
}

// A node whose file seems to be of a newer version ends, and is never rebuilt.
func TestFlippedBitInTheStateIsNoNewerFormat(t *testing.T) {
	good := encodeState(testDurable())
	for bit := range 8 * len(good) {
		raw := bytes.Clone(good)
		raw[bit/8] ^= 1 << (bit % 8)
		d, err := decodeState(raw)
		if errors.Is(err, kv.ErrUnknownVersion) || err == nil && !reflect.DeepEqual(d, testDurable()) {
			t.Errorf("%s: %+v, %v", raw, d, err)
		}
	}
}
