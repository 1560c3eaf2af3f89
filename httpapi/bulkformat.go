package httpapi

import (
	"io"

	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/kv"
)

// formatCheck fails if the first bytes that arrive begin a binary format, which would pass for invalid text.
type formatCheck struct {
	r       io.Reader
	checked bool
	err     error
}

func (f *formatCheck) Read(p []byte) (int, error) {
	n, err := f.r.Read(p)
	if !f.checked && n > 0 {
		f.checked = true
		if k := format.OfBytes(p[:n]); k.Binary() {
			f.err = kv.Errorf(kv.CodeInvalidArgument, "the body can't be read: it is %s", k.Advice())
		}
	}
	if f.err != nil {
		return 0, f.err
	}
	return n, err
}
