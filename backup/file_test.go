package backup

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"filippo.io/age"

	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

// wrap compresses plain, and encrypts it if secret is not nil.
func wrap(t *testing.T, plain []byte, secret *Secret) []byte {
	t.Helper()
	var buf bytes.Buffer
	var out io.WriteCloser = nopCloser{&buf}
	var err error
	if secret != nil {
		if out, err = secret.Encrypt(&buf); err != nil {
			t.Fatal(err)
		}
	}
	z, err := Compress(out)
	if err != nil {
		t.Fatal(err)
	}
	_, err = z.Write(plain)
	if err := errors.Join(err, z.Close(), out.Close()); err != nil {
		t.Fatal(err)
	}
	return buf.Bytes()
}

type nopCloser struct{ io.Writer }

func (nopCloser) Close() error { return nil }

func unwrap(file []byte, secret *Secret) ([]byte, error) {
	r, err := Unwrap(bytes.NewReader(file), secret)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(r)
}

func TestFilesAreRecognised(t *testing.T) {
	t.Parallel()
	plain := chain(t)[0]
	id, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	private, err := ParseKeys([]byte("# a comment\n" + id.String() + "\n"))
	if err != nil {
		t.Fatal(err)
	}
	public, err := ParseKeys([]byte(id.Recipient().String()))
	if err != nil {
		t.Fatal(err)
	}
	phrase, err := PassPhrase("correct horse")
	if err != nil {
		t.Fatal(err)
	}
	wrong, err := PassPhrase("wrong horse")
	if err != nil {
		t.Fatal(err)
	}
	if !long.Enabled() { // each use of age's default work factor takes a second
		phrase.recipients[0].(*age.ScryptRecipient).SetWorkFactor(10)
	}
	withPhrase := wrap(t, plain, phrase)
	for name, c := range map[string]struct {
		file   []byte
		secret *Secret
		want   string // in the error
	}{
		"plain":               {plain, nil, ""},
		"compressed":          {wrap(t, plain, nil), nil, ""},
		"key":                 {wrap(t, plain, public), private, ""},
		"pass phrase":         {withPhrase, phrase, ""},
		"no secret":           {withPhrase, nil, "is encrypted"},
		"only the public key": {wrap(t, plain, private), public, "is encrypted"},
		"wrong pass phrase":   {withPhrase, wrong, "cannot be decrypted"},
	} {
		got, err := unwrap(c.file, c.secret)
		switch {
		case c.want == "" && (err != nil || !bytes.Equal(got, plain)):
			t.Errorf("%s: %d bytes, %v", name, len(got), err)
		case c.want != "" && (!errors.Is(err, kv.ErrInvalidArgument) || !strings.Contains(err.Error(), c.want)):
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
	if _, err := ParseKeys([]byte("something else")); err == nil {
		t.Error("a key file without keys was accepted")
	}
	cut := wrap(t, plain, private)
	if _, err := unwrap(cut[:len(cut)-20], private); err == nil {
		t.Error("a truncated file was accepted")
	}
	for _, n := range []int{len(format.AgeMagic), 100, 170} { // within the header and the nonce behind it
		if _, err := unwrap(cut[:n], private); err == nil || errors.Is(err, kv.ErrInvalidArgument) || !strings.Contains(err.Error(), "truncated") {
			t.Errorf("the first %d bytes: %v, which blames the key", n, err)
		}
	}
}

// A connection that breaks between two files of a chain does not end the chain.
func TestChainInterruptedBetweenFiles(t *testing.T) {
	sent := wrap(t, chain(t)[0], nil)
	plain, err := Unwrap(io.MultiReader(bytes.NewReader(sent), iotest.ErrReader(io.ErrUnexpectedEOF)), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Close()
	if entries, _, err := read(plain); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("%d entries, %v", len(entries), err)
	}
}

// A file says how much memory its pass phrase takes. One that wants 4 GiB is rejected before that.
func TestPassPhraseIsBounded(t *testing.T) {
	secret, err := PassPhrase("word")
	if err != nil {
		t.Fatal(err)
	}
	file := format.AgeMagic + "v1\n-> scrypt " + strings.Repeat("A", 22) + " 22\n" +
		strings.Repeat("A", 43) + "\n--- " + strings.Repeat("A", 43) + "\n"
	if _, err := unwrap([]byte(file), secret); err == nil || !strings.Contains(errors.Unwrap(err).Error(), "work factor too large") {
		t.Errorf("%v", err)
	}
}
