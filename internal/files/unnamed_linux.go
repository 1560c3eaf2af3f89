package files

import (
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

func openUnnamed(path string) (*os.File, error) {
	return os.OpenFile(filepath.Dir(path), os.O_RDWR|unix.O_TMPFILE, 0o600)
}
