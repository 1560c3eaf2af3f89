package rolling

import (
	"os/exec"
	"strings"

	"github.com/gofrs/flock"
)

// Lock keeps other rolling restores of a cluster out.
type Lock struct{ file *flock.Flock }

// tryLock returns nil if another process has the lock.
func tryLock(path string) (*Lock, error) {
	f := flock.New(path)
	locked, err := f.TryLock()
	if !locked {
		return nil, err
	}
	return &Lock{f}, nil
}

func (*Lock) command(args []string) *exec.Cmd { return exec.Command(args[0], args[1:]...) }

// shellWords splits a command line at blanks, because cmd.exe can't take further arguments as text.
func shellWords(line string) []string { return strings.Fields(line) }
