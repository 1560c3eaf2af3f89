package node

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// A shell runs the advised commands, and must hand them the directory as one argument.
func TestAdvisedCommandsKeepThePath(t *testing.T) {
	for _, dir := range []string{"/var/lib/sett", "my data", "$HOME", "`echo x`", "it's", `a\b"c`, "*", "~", "-R", "a\nb", "é"} {
		denied := &os.PathError{Op: "open", Path: filepath.Join(dir, lockName), Err: os.ErrPermission}
		_, chown, _ := strings.Cut(adviseOwner(denied, dir).Error(), "sudo chown -R ")
		_, upgrade, _ := strings.Cut(needsUpgrade(dir, errFormat1).Error(), "run sett node upgrade ")
		for _, args := range []string{chown, strings.TrimSuffix(upgrade, " (see its --help first)")} {
			got, err := exec.Command("sh", "-c", `set -- `+args+`; [ $# = 2 ] && printf %s "$2"`).Output()
			if err != nil || filepath.Clean(string(got)) != dir || got[0] == '-' {
				t.Errorf("the shell reads %q as %q, want %q: %v", args, got, dir, err)
			}
		}
	}
}
