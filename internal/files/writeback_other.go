//go:build !linux

package files

import (
	"io"
	"os"
)

// WritingBack returns f. Only Linux can be told to begin writing a file without a sync.
func WritingBack(f *os.File) io.Writer { return f }
