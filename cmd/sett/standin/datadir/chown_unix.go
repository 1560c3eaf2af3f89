//go:build unix

package datadir

import (
	"errors"
	"os"
	"syscall"
)

// chown gives a file that root has created to the owner of the data directory. The top of a volume may belong to root
// although the member runs as another user, who then owns the node's lock.
func (d *Dir) chown(path string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	for _, model := range []string{d.root, d.Path("LOCK")} {
		var stat syscall.Stat_t
		if syscall.Stat(model, &stat) != nil || stat.Uid == 0 {
			continue
		}
		// A container may lack the capability, and a file server may refuse. The member runs with the same limits.
		if err := os.Lchown(path, int(stat.Uid), int(stat.Gid)); !errors.Is(err, syscall.EPERM) {
			return err
		}
	}
	return nil
}
