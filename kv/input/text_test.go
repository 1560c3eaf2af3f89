package input

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"

	"pgregory.net/rapid"

	"github.com/settkv/sett/test/property"
)

const byteOrderMark = "\uFEFF"

// encodings returns text in each encoding that Text reads.
func encodings(text string) map[string][]byte {
	forms := map[string][]byte{}
	for mark, text := range map[string]string{"": text, " with a mark": byteOrderMark + text} {
		forms["UTF-8"+mark] = []byte(text)
		for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
			if mark == "" {
				continue
			}
			forms["UTF-16 "+order.String()+mark], _ = binary.Append(nil, order, utf16.Encode([]rune(text)))
		}
	}
	return forms
}

func TestTextIsTheSameInEveryEncoding(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		want := rapid.StringMatching(`([{a#\n][^\x00]{0,20})?`).Draw(t, "text")
		for name, b := range encodings(want) {
			for _, r := range []io.Reader{Text(bytes.NewReader(b)), iotest.OneByteReader(Text(iotest.OneByteReader(bytes.NewReader(b))))} {
				if got, err := io.ReadAll(r); err != nil || string(got) != want {
					t.Fatalf("%s: got %q, %v", name, got, err)
				}
			}
		}
	})
}

func TestTextKeepsTheErrorOfItsReader(t *testing.T) {
	for _, text := range []string{"", "a", "abcdef"} {
		for name, b := range encodings(text) {
			// TimeoutReader fails its second read only.
			if _, err := io.ReadAll(Text(iotest.TimeoutReader(io.MultiReader(bytes.NewReader(b), bytes.NewReader(nil))))); len(b) > 0 && !errors.Is(err, iotest.ErrTimeout) {
				t.Errorf("%q in %s: got %v", text, name, err)
			}
		}
	}
}

func TestTextReturnsALineBeforeTheNextArrives(t *testing.T) {
	for name, b := range encodings("first\n") {
		r, w := io.Pipe()
		go func() { _, _ = w.Write(b) }()
		got := make([]byte, 6)
		if _, err := io.ReadFull(Text(r), got); err != nil || string(got) != "first\n" {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
		r.Close()
	}
}

func writeFile(t *testing.T, content []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestReadSecret(t *testing.T) {
	for name, b := range encodings(" a b \r\n") {
		if got, err := ReadSecret(writeFile(t, b)); err != nil || got != "a b" {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
}

func TestReadFileRejectsABigFile(t *testing.T) {
	path := writeFile(t, nil)
	if err := os.Truncate(path, maxFileBytes+1); err != nil {
		t.Fatal(err)
	}
	if _, err := ReadFile(path); err == nil || !strings.Contains(err.Error(), "16 MiB") {
		t.Errorf("got %v", err)
	}
}

func TestStandardInputCanBeReadTwice(t *testing.T) {
	f, err := os.Open(writeFile(t, []byte(byteOrderMark+"a\r\n")))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	defer func(old *os.File) { os.Stdin = old }(os.Stdin)
	os.Stdin = f
	for range 2 {
		if got, err := ReadText(Stdin); err != nil || string(got) != "a\n" {
			t.Errorf("got %q, %v", got, err)
		}
	}
}
