package backup

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"io"
	"slices"
	"testing"
	"testing/iotest"
	"unicode/utf16"

	"filippo.io/age"

	"github.com/settkv/sett/internal/format"
)

func newKey(t *testing.T) (*age.X25519Identity, *Secret) {
	t.Helper()
	id, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	secret, err := ParseKeys([]byte(id.String()))
	if err != nil {
		t.Fatal(err)
	}
	return id, secret
}

func TestChainMixesPlainAndCompressedFiles(t *testing.T) {
	t.Parallel()
	files := chain(t)
	_, secret := newKey(t)
	const skippable = "\x50\x2a\x4d\x18\x02\x00\x00\x00ab" // pzstd writes such frames
	forms := map[rune]func([]byte) []byte{
		'p': func(b []byte) []byte { return b },
		'z': func(b []byte) []byte { return wrap(t, b, nil) },
		'f': func(b []byte) []byte {
			return slices.Concat([]byte(skippable), wrap(t, b[:9], nil), wrap(t, b[9:], nil))
		},
		'e': func(b []byte) []byte { return wrap(t, b, secret) },
	}
	for _, mix := range []string{"ppp", "ppz", "pzp", "pzz", "zpp", "zpz", "zzp", "zzz", "fpf", "eee", "pze"} {
		var body []byte
		for i, form := range mix {
			body = append(body, forms[form](files[i])...)
		}
		for _, r := range []io.Reader{bytes.NewReader(body), iotest.OneByteReader(bytes.NewReader(body)), iotest.DataErrReader(bytes.NewReader(body))} {
			plain, err := Unwrap(r, secret)
			if err != nil {
				t.Fatal(mix, err)
			}
			if got, err := io.ReadAll(plain); err != nil || !bytes.Equal(got, slices.Concat(files[:3]...)) {
				t.Errorf("%s from %T: %d bytes, %v", mix, r, len(got), err)
			}
		}
	}
}

// zstd has blocks of three kinds: compressed, raw, and one repeated byte.
func TestCompressedFileEndsAfterBlocksOfAllKinds(t *testing.T) {
	t.Parallel()
	noise := make([]byte, 200<<10)
	rand.Read(noise)
	first, second := slices.Concat(noise, bytes.Repeat([]byte("text"), 50<<10)), chain(t)[1]
	const repeated = format.ZstdMagic + "\x20\xc8\x43\x06\x00x" // a frame of 200 times x, which Compress does not write
	got, err := unwrap(slices.Concat(wrap(t, first, nil), []byte(repeated), second), nil)
	if err != nil || !bytes.Equal(got, slices.Concat(first, bytes.Repeat([]byte("x"), 200), second)) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
}

func TestTruncatedMixedChainIsRejected(t *testing.T) {
	t.Parallel()
	files := chain(t)
	first, second := wrap(t, files[0], nil), files[1]
	body := slices.Concat(first, second, wrap(t, files[2], nil))
	for n := len(first) - 8; n <= len(body); n++ {
		plain, err := Unwrap(bytes.NewReader(body[:n]), nil)
		if err == nil {
			_, _, err = read(plain)
		}
		if complete := n == len(first) || n == len(first)+len(second) || n == len(body); complete != (err == nil) {
			t.Errorf("%d of %d bytes: %v", n, len(body), err)
		}
	}
	if got, err := unwrap(append(first, "\r\n"...), nil); err != nil || !bytes.Equal(got, files[0]) {
		t.Errorf("a line end after a compressed file: %v", err)
	}
}

// savedForms returns text as editors and shells save it.
func savedForms(text string) [][]byte {
	var wide []byte
	for _, u := range utf16.Encode([]rune("\ufeff" + text + "\r\n")) {
		wide = binary.LittleEndian.AppendUint16(wide, u)
	}
	return [][]byte{[]byte(text + "\r\n"), []byte("\ufeff" + text), []byte(" " + text + " \n\n"), wide}
}

func TestSecretFilesInAllEncodings(t *testing.T) {
	t.Parallel()
	plain := chain(t)[0]
	must := func(s *Secret, err error) *Secret {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		if r, ok := s.recipients[0].(*age.ScryptRecipient); ok {
			r.SetWorkFactor(1)
		}
		return s
	}
	opens := func(what string, file []byte, writer, reader *Secret) {
		t.Helper()
		if _, err := unwrap(wrap(t, plain, writer), reader); err != nil {
			t.Errorf("%s, %q: %v", what, file, err)
		}
	}
	typed := must(PassPhrase("correct hörse"))
	for _, file := range savedForms("correct hörse") {
		secret := must(ParsePassPhrase(file))
		opens("the file opens a backup of the typed phrase", file, typed, secret)
		opens("the typed phrase opens a backup of the file", file, secret, typed)
		opens("the file opens a backup of its bytes", file, must(PassPhrase(string(bytes.TrimRight(file, "\r\n")))), secret)
	}
	const random = " \x80\xff\x01 "
	opens("a binary file is used as it is", []byte(random), must(ParsePassPhrase([]byte(random))), must(PassPhrase(random)))
	id, key := newKey(t)
	for _, file := range savedForms(id.String()) {
		opens("key", file, key, must(ParseKeys(file)))
	}
}
