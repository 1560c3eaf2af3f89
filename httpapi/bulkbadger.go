package httpapi

import (
	"bufio"
	"bytes"
	"errors"
	"io"

	"github.com/settkv/sett/internal/transfer/badger/badgerfile"
)

// badgerRejecter fails if the first bytes that arrive begin a backup of Badger, which would pass for invalid UTF-32.
type badgerRejecter struct {
	r              io.Reader
	checked, found bool
}

func (b *badgerRejecter) Read(p []byte) (int, error) {
	n, err := b.r.Read(p)
	if !b.checked && n > 0 {
		b.checked, b.found = true, badgerfile.Begins(bufio.NewReaderSize(bytes.NewReader(p[:n]), 32))
	}
	if b.found {
		return 0, errors.New("it is a backup of Badger; load it with sett import FILE")
	}
	return n, err
}
