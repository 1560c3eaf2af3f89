package schedule

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/internal/storage/archive"
	"github.com/settkv/sett/internal/storage/manifest"
	"github.com/settkv/sett/kv"
)

// transfer is a series of calls of the target.
type transfer struct {
	archive.Series
	secret   *backup.Secret
	progress func()
}

// begin starts a transfer. The returned context ends if the transfer makes no progress for the time stall.
func (s *Schedule) begin(ctx context.Context, stall time.Duration) (_ context.Context, t *transfer, end func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(stall, func() {
		cancel(fmt.Errorf("the backup target made no progress for %v; check the target and the network", stall))
	})
	series := archive.Series{Target: s.cfg.Target, Cluster: s.cfg.Store.ClusterID()}
	return ctx, &transfer{series, s.cfg.Secret, func() { timer.Reset(stall) }}, func() {
		timer.Stop()
		cancel(nil)
	}
}

// stored is a file at the target. Only a file that this node has written has a header and a sum, which is the SHA-256 of its bytes.
type stored struct {
	archive.File
	header kv.BackupHeader
	sum    []byte
}

// save writes b as the file f, whose Cluster and Encrypted it sets.
func (t *transfer) save(ctx context.Context, f archive.File, b kv.Backup) (stored, error) {
	f.Cluster, f.Encrypted = t.Cluster, t.secret != nil
	if b, ok := b.(manifest.Backup); ok {
		f.Skew = b.Manifest.Corrections.Skew()
	}
	sum := sha256.New()
	err := t.Target.Put(ctx, f.Name(), func(w io.Writer) error {
		w = io.MultiWriter(writer{w, t.progress}, sum)
		if !f.Encrypted {
			return write(w, b)
		}
		sealed, err := t.secret.Encrypt(w)
		if err == nil {
			err = write(sealed, b)
		}
		if err != nil {
			return err
		}
		return sealed.Close()
	})
	if err != nil {
		return stored{}, fmt.Errorf("save %s: %w", f.Name(), err)
	}
	return stored{f, b.Header(), sum.Sum(nil)}, nil
}

func write(w io.Writer, b kv.Backup) error {
	if b, ok := b.(manifest.Backup); ok {
		if err := b.Manifest.Write(w); err != nil {
			return err
		}
	}
	_, err := backup.WriteCompressed(w, b)
	return err
}

// verifiable reports whether this node can verify the file. It has no key for an encrypted one.
func (f stored) verifiable() bool { return !f.Encrypted || f.sum != nil }

// verify reads a verifiable file from the target. If the file is corrupt, verify deletes it, so that the next attempt makes another
// one. If the file can't be read, or a newer version has written it, it stays.
func (t *transfer) verify(ctx context.Context, f stored) (h kv.BackupHeader, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("verify %s: %w", f.Name(), err)
		}
	}()
	file, err := t.Target.Open(ctx, f.Name())
	if err != nil {
		return h, err
	}
	defer file.Close()
	r := &reader{r: file, progress: t.progress}
	if h, err = f.check(r); err == nil || r.err != nil || errors.Is(err, kv.ErrUnknownVersion) {
		return h, cmp.Or(r.err, err)
	}
	return h, errors.Join(fmt.Errorf("the target returned a corrupt file: %w", err), t.Target.Delete(ctx, f.Name()))
}

// check reads the file to its end.
func (f stored) check(r io.Reader) (kv.BackupHeader, error) {
	if f.Encrypted {
		sum := sha256.New()
		if _, err := io.Copy(sum, r); err != nil || !bytes.Equal(sum.Sum(nil), f.sum) {
			return f.header, cmp.Or(err, errors.New("its bytes differ from those that were written"))
		}
		return f.header, nil
	}
	b, _, err := f.Read(r, nil)
	if err != nil {
		return kv.BackupHeader{}, err
	}
	for b.Next() {
		continue
	}
	return b.Header(), b.Err()
}

// writer reports progress after each write.
type writer struct {
	w        io.Writer
	progress func()
}

func (w writer) Write(p []byte) (int, error) {
	n, err := w.w.Write(p)
	w.progress()
	return n, err
}

// reader reports progress after each read, and records any error other than io.EOF.
type reader struct {
	r        io.Reader
	progress func()
	err      error
}

func (r *reader) Read(p []byte) (int, error) {
	n, err := r.r.Read(p)
	if n > 0 {
		r.progress()
	}
	if err != nil && !errors.Is(err, io.EOF) {
		r.err = err
	}
	return n, err
}
