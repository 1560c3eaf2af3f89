//go:build unix

package rolling

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"strings"
	"syscall"

	"github.com/settkv/sett/cmd/sett/cli"
)

// Lock keeps other rolling restores of a cluster out. The programs that a run has started hold it too: after a kill,
// one of them could otherwise erase a disk while the next run has another node out.
type Lock struct{ file *os.File }

// tryLock returns nil if another process has the lock.
func tryLock(path string) (*Lock, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, f.Close()
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &Lock{f}, nil
}

// command runs a program under a shell that holds the lock. The program does not inherit it, as it may start a node.
func (l *Lock) command(args []string) *exec.Cmd {
	const hold = `trap : INT TERM; "$@" 3>&-; exit $?`
	cmd := exec.Command("/bin/sh", append([]string{"-c", hold, "sh"}, args...)...)
	cmd.ExtraFiles = []*os.File{l.file}
	return cmd
}

// shellWords returns the arguments that run a command line. Further arguments are appended to it as text.
func shellWords(line string) []string { return []string{"/bin/sh", "-c", line + ` "$@"`, "sh"} }

// check returns an error if the command would certainly fail for this node. It erases a disk, so it can't be tried.
func (c Command) check(ctx context.Context, node string) error {
	return cli.CheckShellLine(ctx, shellWords(strings.TrimSpace(c.Line))[2], c.Environ, node)
}
