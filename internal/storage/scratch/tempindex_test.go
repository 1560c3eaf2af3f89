package scratch

import (
	"bytes"
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"

	"github.com/settkv/sett/test/check"
)

func TestIndexIsEncryptedAndRemoved(t *testing.T) {
	parent, secret := t.TempDir(), rand.Text() // it can't be compressed
	x, err := OpenIndex(parent, "test-")
	check.Must(t, err)
	check.Must(t, x.Set("k"+secret, []byte(secret)))
	check.Must(t, x.commit())
	check.Must(t, x.eng.Close()) // it writes the tables
	paths, err := filepath.Glob(filepath.Join(x.dir.Path, "*"))
	check.Must(t, err)
	for _, path := range paths {
		if stored, err := os.ReadFile(path); err != nil || bytes.Contains(stored, []byte(secret)) {
			t.Errorf("%s has plain text (%v)", path, err)
		}
	}
	check.Must(t, x.Close())
	if left, err := os.ReadDir(parent); err != nil || len(left) > 0 {
		t.Errorf("%v is left (%v)", left, err)
	}
}
