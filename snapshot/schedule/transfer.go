package schedule

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/internal/manifest"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/archive"
)

// transfer is a series of calls of the target.
type transfer struct {
	archive.Access
	secret *backup.Secret
}

// begin starts a transfer. The returned context ends if the transfer makes no progress for the time stall.
func (s *Schedule) begin(ctx context.Context, stall time.Duration) (_ context.Context, t *transfer, end func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(stall, func() {
		cancel(fmt.Errorf("the backup target made no progress for %v; check the target and the network", stall))
	})
	series := archive.Series{Target: s.cfg.Target, Cluster: s.cfg.Store.ClusterID()}
	secret := s.cfg.Keys()
	access := archive.Access{Series: series, Keys: secret.Fingerprint(), Progress: func() { timer.Reset(stall) }}
	return ctx, &transfer{access, secret}, func() {
		timer.Stop()
		cancel(nil)
	}
}

// beginLong starts the transfer of a full backup or of a check. Its progress shows that checks are not stuck.
func (s *Schedule) beginLong(ctx context.Context) (_ context.Context, t *transfer, end func()) {
	ctx, t, end = s.begin(ctx, stallTimeout)
	postpone := t.Progress
	t.Progress = func() {
		postpone()
		s.chain.update(func(c *chain) { c.heard = time.Now() })
	}
	return ctx, t, end
}

// save writes b as the file f, and returns f with its Cluster and Encrypted.
func (t *transfer) save(ctx context.Context, f archive.File, b manifest.Backup) (archive.File, error) {
	f.Cluster, f.Encrypted = t.Cluster, t.secret != nil
	f.Skew = b.Manifest.Corrections.Skew()
	err := t.Target.Put(ctx, f.Name(), func(w io.Writer) error {
		w = writer{w, t.Progress}
		if f.Encrypted {
			return t.encrypt(ctx, w, f, b)
		}
		return write(w, b)
	})
	if err != nil {
		return archive.File{}, fmt.Errorf("save %s: %w", f.Name(), err)
	}
	return f, nil
}

// encrypt writes the content of f to w, and stores its receipt.
func (t *transfer) encrypt(ctx context.Context, w io.Writer, f archive.File, b manifest.Backup) error {
	sum := sha256.New()
	sealed, err := t.secret.Encrypt(io.MultiWriter(w, sum))
	if err == nil {
		err = write(sealed, b)
	}
	if err == nil {
		err = sealed.Close()
	}
	if err != nil {
		return err
	}
	r := archive.Receipt{SHA256: sum.Sum(nil), Keys: t.Keys, Node: b.Header().Node, Revision: b.Header().Revision}
	r.Manifest = b.Manifest
	return t.PutReceipt(ctx, f, r)
}

func write(w io.Writer, b manifest.Backup) error {
	if err := b.Manifest.Write(w); err != nil {
		return err
	}
	_, err := backup.WriteCompressed(w, b.Backup)
	return err
}

// verify reads a file from the target. If the file is corrupt, verify deletes it, so that the next attempt makes
// another one. If the file can't be read, or a newer version has written it, it stays.
func (s *Schedule) verify(ctx context.Context, t *transfer, f archive.File) (kv.BackupHeader, error) {
	h, err := s.checker.Verify(ctx, t.Access, f)
	if errors.Is(err, archive.ErrCorrupt) {
		err = errors.Join(err, t.delete(ctx, []archive.File{f}))
	}
	if err != nil {
		return h, fmt.Errorf("verify %w", err)
	}
	return h, nil
}

func (t *transfer) rename(ctx context.Context, from, to string) error {
	r, err := t.Target.Open(ctx, from)
	if err != nil {
		return err
	}
	err = t.Target.Put(ctx, to, func(w io.Writer) error {
		_, err := io.Copy(writer{w, t.Progress}, r)
		return err
	})
	_ = r.Close() // it was only read
	if err != nil {
		return err
	}
	return t.Target.Delete(ctx, from)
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
