package source

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/internal/manifest"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/archive"
	"github.com/settkv/sett/snapshot/restore"
)

// Chain is a sequence of backup files, in which each continues the one before it. It is a restore.Source.
type Chain struct {
	// Report shows the progress. It may be nil.
	Report restore.Reporter
	// Increments lets the chain begin with an incremental backup.
	Increments bool

	// Plan and archive are nil unless the chain was found at a target.
	Plan    *archive.Plan
	archive *archive.Archive

	files  []restore.File
	secret *backup.Secret // opens the encrypted files; may be nil
	about  restore.Description
}

// Describe implements restore.Source.
func (c *Chain) Describe() restore.Description { return c.about }

// Doubt adds an objection to the description, unless text is empty.
func (c *Chain) Doubt(text string) {
	if text != "" {
		c.about.Doubts.Object(text)
	}
}

// Close implements restore.Source. A chain has open files only while it is read.
func (*Chain) Close() {}

// Read implements restore.Source. The entries are kv.BackupFiles.
func (c *Chain) Read(ctx context.Context, use func(kv.Backup) error) error {
	return c.WriteBackup(ctx, io.Discard, use)
}

// WriteBackup is like Read, and writes the decrypted and decompressed files to w meanwhile. That verifies them on the
// way, which a node can't do by their names.
func (c *Chain) WriteBackup(ctx context.Context, w io.Writer, use func(kv.Backup) error) error {
	return c.read(ctx, w, func(b *backup.Reader) error { return use(b) })
}

// read calls use with a reader of the chain, whose bytes it also writes to tee.
func (c *Chain) read(ctx context.Context, tee io.Writer, use func(*backup.Reader) error) error {
	if c.Report != nil {
		advance, done := c.Report.Progress("read", -1)
		defer done()
		tee = io.MultiWriter(tee, advance)
	}
	r := &chainReader{ctx: ctx, chain: c}
	defer r.close()
	open := backup.NewReader
	if c.Increments {
		open = backup.NewPartReader
	}
	b, err := open(io.TeeReader(r, tee))
	if err != nil {
		return r.blame(0, err)
	}
	r.entries = b
	if c.about.Unread {
		c.about.Header = b.Header()
	}
	err = use(b)
	if b.Err() != nil {
		return r.blame(b.FileOffset(), b.Err())
	}
	return err
}

// chainReader reads the content of the files as one stream. It opens a file when it needs its first byte, because servers
// close downloads that nobody reads.
type chainReader struct {
	ctx     context.Context //nolint:containedctx // io.Reader has no parameter for it
	chain   *Chain
	entries *backup.Reader // nil until the first header is read
	file    io.Closer      // nil between files
	plain   io.Reader
	starts  []uint64 // the offset of each file that was opened
	offset  uint64
	err     error // of the last file that was opened
}

func (r *chainReader) Read(p []byte) (n int, _ error) {
	for n == 0 && r.err == nil && len(p) > 0 {
		if r.file == nil {
			if len(r.starts) == len(r.chain.files) {
				r.noteEnd()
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

// noteEnd completes the description of a chain of files.
func (r *chainReader) noteEnd() {
	if about := &r.chain.about; about.Unread && r.entries != nil {
		protected := about.Header.RequiresTokens // an older node may have saved the last file
		about.Header, about.Unread = r.entries.Header(), false
		about.Header.RequiresTokens = about.Header.RequiresTokens || protected
	}
}

func (r *chainReader) openNext() error {
	f := r.chain.files[len(r.starts)]
	r.starts = append(r.starts, r.offset)
	file, err := f.Open(r.ctx)
	if err != nil {
		return err
	}
	r.file = file
	r.plain, err = backup.UnwrapManifests(file, r.chain.secret, func(m *manifest.Manifest) {
		if m.Setup != nil && r.chain.about.Unread {
			r.chain.about.Setup = restore.SetupOfBackup(m.Setup)
		}
	})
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
	name := r.chain.files[i-1].Name
	if r.err == nil || !errors.Is(err, r.err) && !errors.Is(r.err, io.ErrUnexpectedEOF) {
		if !errors.Is(err, kv.ErrInvalidArgument) {
			return err // of the tee
		}
		return restore.Unreadable(name, err)
	}
	return unreadable(r.chain.files[len(r.starts)-1].Name, r.err)
}

// unreadable returns the error for a file that can't be opened, decrypted or decompressed.
func unreadable(name string, err error) *restore.SourceError {
	e := restore.Unreadable(name, err)
	switch {
	case errors.Is(err, backup.ErrEncrypted):
		e.Cause += " (--pass-file or --key-file)"
	case errors.Is(err, io.ErrUnexpectedEOF):
		e.Cause = "the file is truncated"
	}
	return e
}
