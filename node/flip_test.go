package node

import (
	"bytes"
	"errors"
	"os"
	"testing"

	"github.com/settkv/sett/kv"
)

func TestFlippedBitInTheIdentityIsCorruption(t *testing.T) {
	t.Parallel()
	f := openTestDir(t, t.TempDir())
	want, err := f.writeIdentity(newIdentity("n1", "cluster"))
	if err != nil {
		t.Fatal(err)
	}
	good, err := os.ReadFile(f.path(identityName))
	if err != nil {
		t.Fatal(err)
	}
	for bit := range 8 * len(good) {
		raw := bytes.Clone(good)
		raw[bit/8] ^= 1 << (bit % 8)
		if err := os.WriteFile(f.path(identityName), raw, 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := f.readIdentity(); !isCorruption(err) && (err != nil || got != want) {
			t.Errorf("%s: %+v, %v", raw, got, err)
		}
	}
	want.Version = 3
	if _, err := f.writeIdentity(want); err != nil {
		t.Fatal(err)
	}
	if _, err := f.readIdentity(); isCorruption(err) || !errors.Is(err, kv.ErrUnknownVersion) {
		t.Errorf("a newer format: %v", err)
	}
}
