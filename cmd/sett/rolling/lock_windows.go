package rolling

import (
	"context"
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

// check returns an error if the program is missing.
func (c Command) check(context.Context, string) error {
	_, err := exec.LookPath(shellWords(c.Line)[0])
	return err
}
