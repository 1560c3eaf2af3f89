//go:build linux

package takeover

import (
	"context"
	"errors"
	"os/exec"
	"strings"
	"testing"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

// kubeadm copies the directory of a running member before an upgrade, and copies it back if the upgrade fails.
func TestOlderCopyOverTheDirectoryIsRefused(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const reason = "an older copy was written over"
	s := newStandIns(t, 1)
	dir, backup := s.dirs[0], t.TempDir()
	copyOver := func(from, to string) { check.Must(t, exec.Command("cp", "-r", from+"/.", to).Run()) }
	s.write(0, member{applied: 10})
	s.start(0)
	s.expect(0, 10)
	copyOver(dir, backup)
	_, err := s.client(0, "").Put(s.context(), keyOf(11), valueOf(11))
	check.Must(t, err, s.running[0].Stop())
	copyOver(backup, dir)
	s.handBack(0, reason)
	s.start(0)
	check.Must(t, blackbox.Await(s.context(), reason, func(context.Context) error {
		if !strings.Contains(s.running[0].Output(), reason) {
			return errors.New("it is not in the log")
		}
		return nil
	}))
	s.running[0].Kill()

	keepOnly(t, dir, "")
	copyOver(backup, dir)
	s.start(0)
	s.expect(0, 10)
	copyOver(backup, dir)
	s.expectExit(s.running[0], reason)
}
