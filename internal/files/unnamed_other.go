//go:build !linux

package files

import (
	"errors"
	"os"
	"runtime"
)

func openUnnamed(path string) (*os.File, error) {
	if runtime.GOOS != "windows" {
		return nil, errors.ErrUnsupported
	}
	const deleteOnClose = 0x04000000 // FILE_FLAG_DELETE_ON_CLOSE
	return os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL|deleteOnClose, 0o600)
}
