package backups

import (
	"context"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/internal/cli/advice"
	"github.com/settkv/sett/kv"
)

// fileError is an error in a backup file. It does not wrap its cause, which would match kv.ErrInvalidArgument.
type fileError struct{ name, cause string }

func (e *fileError) Error() string { return e.name + ": " + e.cause }

// chainReader reads the content of the files as one stream. It opens a file when it needs its first byte, because servers
// close downloads that nobody reads.
type chainReader struct {
	ctx    context.Context //nolint:containedctx // io.Reader has no parameter for it
	chain  *Chain
	file   io.Closer // nil between files
	plain  io.Reader
	starts []uint64 // the offset of each file that was opened
	offset uint64
	err    error // of the last file that was opened
}

func (r *chainReader) Read(p []byte) (n int, _ error) {
	for n == 0 && r.err == nil && len(p) > 0 {
		if r.file == nil {
			if len(r.starts) == len(r.chain.files) {
				return 0, io.EOF
			}
			r.err = r.openNext()
			continue
		}
		n, r.err = r.plain.Read(p)
		r.offset += uint64(n)
		if r.err == io.EOF { //nolint:errorlint // io.Reader returns it bare
			r.close()
			r.err = nil
			if r.offset == r.starts[len(r.starts)-1] {
				r.err = errors.New("the file is empty; it was truncated, or the command that wrote it failed")
			}
		}
	}
	return n, r.err
}

func (r *chainReader) openNext() error {
	f := r.chain.files[len(r.starts)]
	r.starts = append(r.starts, r.offset)
	file, err := f.open(r.ctx)
	if err != nil {
		return err
	}
	r.file = file
	r.plain, err = backup.Unwrap(file, r.chain.secret)
	return err
}

func (r *chainReader) close() {
	if r.file != nil {
		_ = r.file.Close() // it was only read
		r.file = nil
	}
}

// blame names the file that caused err, an error of the backup that begins at offset.
func (r *chainReader) blame(offset uint64, err error) error {
	i, _ := slices.BinarySearch(r.starts, offset+1) // the number of files that begin at offset or before it
	name := r.chain.files[i-1].name
	if r.err == nil || !errors.Is(err, r.err) && !errors.Is(r.err, io.ErrUnexpectedEOF) {
		if !errors.Is(err, kv.ErrInvalidArgument) {
			return err // of the tee
		}
		return &fileError{name, advice.Line(err)}
	}
	e := &fileError{name: r.chain.files[len(r.starts)-1].name}
	switch e.cause = strings.TrimPrefix(advice.Line(r.err), e.name+": "); {
	case errors.Is(r.err, backup.ErrEncrypted):
		e.cause += " (--pass-file or --key-file)"
	case errors.Is(r.err, io.ErrUnexpectedEOF):
		e.cause = "the file is truncated"
	}
	return e
}

// badBackup returns an error in the content of a backup as a plain one, so that it doesn't pass for a wrong argument.
func badBackup(err error) error {
	if errors.Is(err, kv.ErrInvalidArgument) {
		return errors.New(advice.Line(err))
	}
	return err
}

// Printable quotes a text of a file if a terminal could take parts of it for commands.
func Printable(s string) string {
	if strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return strconv.Quote(s)
	}
	return s
}
