//go:build unix

package datadir

import (
	"errors"
	"os"
	"syscall"
)

// isLocked reports whether a file has a lock of etcd, which uses fcntl on Linux and flock elsewhere.
func isLocked(path string) (bool, error) {
	f, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	lock := syscall.Flock_t{Type: syscall.F_RDLCK}
	held := syscall.FcntlFlock(f.Fd(), syscall.F_GETLK, &lock) == nil && lock.Type != syscall.F_UNLCK
	return held || errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB), syscall.EWOULDBLOCK), nil
}
