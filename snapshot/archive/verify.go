package archive

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"github.com/settkv/sett/kv"
)

// ErrCorrupt means that the target has returned a file with wrong content.
var ErrCorrupt = errors.New("the file is corrupt")

// Access is a series as a node sees it, without private keys.
type Access struct {
	Series
	// Keys is the fingerprint of the keys that the files should have, or "" for plain files.
	Keys string
	// Progress is called whenever the target has responded, also concurrently.
	Progress func()
}

// verify reads a file to its end, and returns its description and its size.
func (a Access) verify(ctx context.Context, f File) (found Receipt, size int64, err error) {
	file, err := a.Target.Open(ctx, f.Name())
	if err != nil {
		return found, 0, err
	}
	defer file.Close()
	r := &reader{r: file, progress: a.Progress}
	if f.Encrypted {
		found, err = a.receipt(ctx, f)
		if err != nil {
			return found, 0, err
		}
		err = found.compare(r)
	} else {
		found, err = f.readPlain(r)
	}
	if err == nil || r.err != nil || errors.Is(err, kv.ErrUnknownVersion) {
		return found, r.bytes, cmp.Or(r.err, err)
	}
	return found, r.bytes, fmt.Errorf("%w: %w", ErrCorrupt, err)
}

func (r Receipt) compare(file io.Reader) error {
	sum := sha256.New()
	_, err := io.Copy(sum, file)
	if err == nil && !bytes.Equal(sum.Sum(nil), r.SHA256) {
		return errors.New("its bytes differ from those that were written")
	}
	return err
}

func (f File) readPlain(r io.Reader) (Receipt, error) {
	b, m, err := f.Read(r, nil)
	if err != nil {
		return Receipt{}, err
	}
	for b.Next() {
		continue
	}
	return Receipt{Node: b.Header().Node, Revision: b.Header().Revision, Manifest: *m}, b.Err()
}

// reader counts bytes, reports progress after each read, and records any error other than io.EOF.
type reader struct {
	r        io.Reader
	progress func()
	bytes    int64
	err      error
}

func (r *reader) Read(p []byte) (int, error) {
	n, err := r.r.Read(p)
	if n > 0 {
		r.bytes += int64(n)
		r.progress()
	}
	if err != nil && !errors.Is(err, io.EOF) {
		r.err = err
	}
	return n, err
}
