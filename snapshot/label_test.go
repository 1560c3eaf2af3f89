package snapshot

import (
	"bytes"
	"encoding/hex"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/property"
)

var update = flag.Bool("update", false, "write the golden files anew")

func sortedBytes(keys [][]byte) [][]byte {
	slices.SortFunc(keys, bytes.Compare)
	return keys
}

// golden compares got with a file of testdata. If they differ, older files can no longer be read: add a format version
// instead.
func golden(t *testing.T, name string, got []byte) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *update {
		if err := os.WriteFile(path, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, want) {
		t.Errorf("%s has changed:\n%s\nwas\n%s", name, hex.Dump(got), hex.Dump(want))
	}
}

func TestLabelGolden(t *testing.T) {
	b, err := encodeLabelFile(sampleLabel())
	if err != nil {
		t.Fatal(err)
	}
	golden(t, "label-v1", b)
	back, err := decodeLabelFile(b)
	if err != nil || !reflect.DeepEqual(back, sampleLabel()) {
		t.Errorf("reads as %+v, %v", back, err)
	}
}

func TestPointerGolden(t *testing.T) {
	golden(t, "current-v1", encodePointer("gen-0123456789abcdef"))
}

func TestPendingIDIsOnlyAName(t *testing.T) {
	b := []byte("gen-0123456789abcdef")
	if name, err := PendingID(bytes.NewReader(b)); err != nil || name != "gen-0123456789abcdef" {
		t.Errorf("reads as %q, %v", name, err)
	}
	if _, err := PendingID(bytes.NewReader(append(b, 0))); !errors.Is(err, kv.ErrCorruption) {
		t.Errorf("a longer one: %v", err)
	}
	whole, _ := mustStream(t, Header{Label: sampleLabel()}, sampleRecords(2))
	if _, err := PendingID(bytes.NewReader(whole)); !errors.Is(err, kv.ErrCorruption) {
		t.Errorf("a content stream: %v", err)
	}
}

func drawLabel(t *rapid.T) Label {
	some := func(name string) []byte {
		b := rapid.SliceOfN(rapid.Byte(), 0, 100).Draw(t, name)
		if len(b) == 0 {
			return nil
		}
		return b
	}
	l := Label{
		Index: rapid.Uint64().Draw(t, "index"), Term: rapid.Uint64().Draw(t, "term"),
		ConfigurationIndex: rapid.Uint64().Draw(t, "configuration index"), Revision: rapid.Uint64().Draw(t, "revision"),
		Configuration: some("configuration"), State: some("state"),
		ClusterID: rapid.String().Draw(t, "cluster"), ServerID: rapid.String().Draw(t, "server"),
	}
	if nanos := rapid.Int64().Draw(t, "time"); nanos != 0 {
		l.Time = time.Unix(0, nanos).UTC()
	}
	return l
}

func TestLabelRoundTrip(t *testing.T) {
	dir := t.TempDir()
	if _, found, err := ReadLabel(dir); found || err != nil {
		t.Fatalf("label in an empty directory: %v, %v", found, err)
	}
	property.Check(t, func(t *rapid.T) {
		want := drawLabel(t)
		if err := writeLabel(dir, want); err != nil {
			t.Fatal(err)
		}
		got, found, err := ReadLabel(dir)
		if err != nil || !found || !reflect.DeepEqual(got, want) {
			t.Fatalf("read %+v, %v, %v; wrote %+v", got, found, err, want)
		}
	})
}

func TestCorruptLabelIsCorruption(t *testing.T) {
	dir := t.TempDir()
	if err := writeLabel(dir, sampleLabel()); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, labelName)
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	reject := func(what string, b []byte) {
		t.Helper()
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, _, err := ReadLabel(dir); !errors.Is(err, kv.ErrCorruption) {
			t.Fatalf("%s: %v, want corruption", what, err)
		}
	}
	for i := range whole {
		b := bytes.Clone(whole)
		b[i] ^= 0x10
		reject("a flipped bit", b)
		reject("a short label", whole[:i])
	}
	reject("a longer label", append(bytes.Clone(whole), 0))
}

func TestLabelLimits(t *testing.T) {
	l := Label{State: make([]byte, maxStateBytes+1)}
	if _, err := encodeLabelFile(l); !errors.Is(err, kv.ErrTooLarge) {
		t.Errorf("state over the limit: %v", err)
	}
	l = Label{ClusterID: string(make([]byte, maxSmallBytes+1))}
	if _, err := encodeLabelFile(l); !errors.Is(err, kv.ErrTooLarge) {
		t.Errorf("cluster id over the limit: %v", err)
	}
}

func FuzzLabelDecode(f *testing.F) {
	whole, err := encodeLabelFile(sampleLabel())
	if err != nil {
		f.Fatal(err)
	}
	f.Add(whole)
	f.Add(whole[:len(whole)-3])
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		if l, err := decodeLabelFile(b); err == nil {
			again, err := encodeLabelFile(l)
			if err != nil || !bytes.Equal(again, b) {
				t.Fatalf("accepted bytes that are not its encoding: %v", err)
			}
		}
		// Decode below the checksum, which the fuzzer cannot guess.
		if l, err := decodeLabel(b); err == nil {
			again, err := appendLabel(nil, l)
			if err != nil || !bytes.Equal(again, b) {
				t.Fatalf("accepted bytes that are not its encoding: %v", err)
			}
		}
	})
}
