package snapshot

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// copyName is an empty file in a generation that was installed from another server and is not confirmed yet.
const copyName = "COPY"

// Copy returns the name of the current generation if it was installed from another server and ConfirmCopy was not
// called for it since, also before a restart. Otherwise it returns "". A copy inherits any error in its sender's data.
func (s *Store) Copy() (generation string) {
	g := s.generation()
	if _, err := os.Lstat(filepath.Join(g.dir, copyName)); errors.Is(err, os.ErrNotExist) {
		return ""
	}
	return g.name
}

// ConfirmCopy records that the data of a generation that Copy has returned agrees with that of other servers. It does
// nothing if the generation was replaced. After a crash the generation may need to be confirmed again.
func (s *Store) ConfirmCopy(generation string) error {
	if err := os.Remove(filepath.Join(s.cfg.Dir, generation, copyName)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("confirm the copy: %w", err)
	}
	return nil
}
