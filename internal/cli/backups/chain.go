package backups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/backup/target"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/cli/advice"
	"github.com/settkv/sett/internal/storage/manifest"
	"github.com/settkv/sett/internal/transfer/sett/archive"
	"github.com/settkv/sett/kv"
)

// backupFile is a backup that the command line names: a path, an s3:// address, or standard input.
type backupFile struct {
	name string // for messages
	open func(context.Context) (io.ReadCloser, error)
	once bool // it is a pipe, which cannot be read again
}

// Chain is a sequence of backup files, in which each continues the one before it.
type Chain struct {
	files  []backupFile
	secret *backup.Secret // opens the encrypted files; may be nil
	// Plan and archive are nil unless the chain was found at a target.
	Plan    *archive.Plan
	archive *archive.Archive
	setup   *manifest.Setup // the newest one that was read

	// Warning is empty unless a restore of the chain is likely to lack changes that the user expects.
	Warning string
	// Successor is the id of a later, restored cluster at the target. It is empty if the user named the cluster.
	Successor string
	// Header is that of the last backup that was read.
	Header kv.BackupHeader
	// BeforeSwitch, if not nil, is called by Restore when all files are verified and sent. The cluster switches to the
	// keys only after it has returned nil.
	BeforeSwitch func(context.Context) error
}

// Find returns the chain of the files at the addresses. It checks that they exist, so that a misspelled name does not
// end a long restore, but opens none. It calls stdin for each address "-", and returns its error unchanged.
func Find(
	ctx context.Context, addresses []string, stdin func() (io.Reader, error), secret *backup.Secret,
) (*Chain, error) {
	c, buckets := &Chain{secret: secret}, map[string]target.Target{}
	for _, address := range addresses {
		if address == input.Stdin {
			r, err := stdin()
			if err != nil {
				return nil, err
			}
			open := func(context.Context) (io.ReadCloser, error) { return io.NopCloser(r), nil }
			c.files = append(c.files, backupFile{name: "standard input", once: true, open: open})
			continue
		}
		f, err := findBackup(ctx, address, buckets)
		if err != nil {
			return nil, err
		}
		c.files = append(c.files, f)
	}
	return c, nil
}

// Secret returns the secret that opens the files, or nil.
func (c *Chain) Secret() *backup.Secret { return c.secret }

// findBackup returns the file at address. Files under one prefix share an entry of buckets, and so fetch credentials once.
func findBackup(ctx context.Context, address string, buckets map[string]target.Target) (backupFile, error) {
	f := backupFile{name: input.Printable(address)}
	if strings.Contains(address, "://") && !target.Remote(address) {
		if _, err := os.Lstat(address); err != nil {
			_, err := target.Open(address, os.Getenv) // it names the addresses that work
			return f, err
		}
	}
	if target.Remote(address) {
		prefix, name := path.Split(address)
		if buckets[prefix] == nil || name == "" {
			t, _, err := target.Locate(address, os.Getenv)
			if err != nil {
				return f, err
			}
			buckets[prefix] = t
		}
		t := buckets[prefix]
		_, err := target.Size(ctx, t, name)
		f.open = func(ctx context.Context) (io.ReadCloser, error) { return t.Open(ctx, name) }
		return f, err
	}
	expanded, err := input.Path(address)
	if err != nil {
		return f, err
	}
	info, err := os.Stat(expanded)
	if err != nil {
		return f, err
	}
	if info.IsDir() && exists(filepath.Join(expanded, "MANIFEST")) {
		return f, fmt.Errorf("%s is a directory, not a backup; sett import %[1]s loads a database of Badger", f.name)
	}
	if info.IsDir() {
		return f, fmt.Errorf("%s is a directory; name the backup files, which sett snapshot list %[1]s shows", f.name)
	}
	f.once, f.open = !info.Mode().IsRegular(), func(context.Context) (io.ReadCloser, error) { return os.Open(expanded) }
	return f, nil
}

// Spool copies the files that can be read only once to temporary files. Encrypted files stay encrypted. Call remove to
// delete the copies, also after an error. Errors name reader as the one that reads the chain twice.
func (c *Chain) Spool(ctx context.Context, reader string) (remove func(), err error) {
	var copies []*os.File
	remove = func() {
		for _, f := range copies {
			_, _ = f.Close(), os.Remove(f.Name()) // it may be deleted already
		}
	}
	for i := range c.files {
		f := &c.files[i]
		if !f.once {
			continue
		}
		temp, err := os.CreateTemp("", "sett-restore-")
		if err != nil {
			return remove, fmt.Errorf("copy %s, because %s reads it twice; set TMPDIR: %w", f.name, reader, err)
		}
		copies = append(copies, temp)
		_ = os.Remove(temp.Name()) // a killed process then leaves nothing; Windows refuses this
		r, err := f.open(ctx)
		if err != nil {
			return remove, err
		}
		size, err := io.Copy(temp, r)
		if err := errors.Join(err, r.Close()); err != nil {
			return remove, fmt.Errorf("copy %s, because %s reads it twice: %w", f.name, reader, err)
		}
		f.once, f.open = false, func(context.Context) (io.ReadCloser, error) {
			return io.NopCloser(io.NewSectionReader(temp, 0, size)), nil
		}
	}
	return remove, nil
}

// read calls use with a reader of the chain. If full is set, the chain must begin with a full backup. The decompressed
// bytes are also written to tee. If a file is unreadable or corrupt, read returns a *fileError instead of use's error.
func (c *Chain) read(ctx context.Context, full bool, tee io.Writer, use func(*backup.Reader) error) error {
	r := &chainReader{ctx: ctx, chain: c}
	defer r.close()
	open := backup.NewPartReader
	if full {
		open = backup.NewReader
	}
	b, err := open(io.TeeReader(r, tee))
	if err != nil {
		return r.blame(0, err)
	}
	err = use(b)
	c.Header = b.Header()
	if b.Err() != nil {
		return r.blame(b.FileOffset(), b.Err())
	}
	return err
}

// fileError is an error in a backup file. It does not wrap its cause, which would match kv.ErrInvalidArgument.
type fileError struct{ name, cause string }

func (e *fileError) Error() string { return e.name + ": " + e.cause }

// IsUnreadable reports whether err means that a file of a chain is unreadable or corrupt.
func IsUnreadable(err error) bool { return errors.As(err, new(*fileError)) }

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
	r.plain, err = backup.UnwrapManifests(file, r.chain.secret, func(m *manifest.Manifest) {
		if m.Setup != nil && r.chain.archive == nil {
			r.chain.setup = m.Setup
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
	name := r.chain.files[i-1].name
	if r.err == nil || !errors.Is(err, r.err) && !errors.Is(r.err, io.ErrUnexpectedEOF) {
		if !errors.Is(err, kv.ErrInvalidArgument) {
			return err // of the tee
		}
		return &fileError{name, advice.Line(err)}
	}
	return unreadable(r.chain.files[len(r.starts)-1].name, r.err)
}

// unreadable returns the error for a file that can't be opened, decrypted or decompressed.
func unreadable(name string, err error) *fileError {
	e := &fileError{name, strings.TrimPrefix(advice.Line(err), name+": ")}
	switch {
	case errors.Is(err, backup.ErrEncrypted):
		e.cause += " (--pass-file or --key-file)"
	case errors.Is(err, io.ErrUnexpectedEOF):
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
