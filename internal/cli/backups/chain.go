package backups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strings"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/backup/target"
	"github.com/settkv/sett/internal/base/input"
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
	f := backupFile{name: Printable(address)}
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
	if b.Err() != nil {
		return r.blame(b.FileOffset(), b.Err())
	}
	return err
}
