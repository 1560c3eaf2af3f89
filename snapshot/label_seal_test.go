package snapshot

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

// TestLabelHidesItsState: the State of a label has the chunks of unfinished commands, so it is encrypted with the data.
// It survives a change of the key.
func TestLabelHidesItsState(t *testing.T) {
	former, key := bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 16)
	for _, keys := range [][][]byte{nil, {former}} {
		m := startMachine(t, func(c *StoreConfig) { c.Engine.EncryptionKeys = keys })
		m.put("v", "k")
		if err := m.takeSnapshot(); err != nil {
			t.Fatal(err)
		}
		state, dir := []byte("state of 1"), m.store.cfg.Dir
		b, err := os.ReadFile(filepath.Join(dir, m.store.current.name, labelName))
		if err != nil {
			t.Fatal(err)
		}
		if plain := bytes.Contains(b, state); plain != (keys == nil) {
			t.Errorf("%d keys: the label shows its state: %v", len(keys), plain)
		}
		if err := m.store.Close(); err != nil {
			t.Fatal(err)
		}
		if keys == nil {
			continue
		}
		for _, keys := range [][][]byte{{key, former}, {key}} {
			cfg := testConfig(t, dir)
			cfg.Engine.EncryptionKeys = keys
			s, err := OpenStore(cfg)
			if err != nil {
				t.Fatal(err)
			}
			if got, err := s.LabelState(); err != nil || !bytes.Equal(got, state) {
				t.Errorf("%d keys: state %q, %v", len(keys), got, err)
			}
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
}
