package rolling

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"golang.org/x/time/rate"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/snapshot/restore/source"
)

// Progress starts a display of progress. It returns a writer whose bytes are counted, and a function that ends it.
type Progress func() (w io.Writer, done func())

// Save is the download of one backup from a cluster.
type Save struct {
	Client *client.Client
	Query  kv.BackupQuery
	// BaseFile and BaseCluster describe the backup that an increment continues. They may be empty.
	BaseFile, BaseCluster string
	Secret                *backup.Secret // encrypts the backup; may be nil
	Rate                  int64          // bytes a second; 0 means no limit
	Progress              Progress

	each   func(*kv.BackupEntry) // gets every entry; may be nil
	broken bool                  // the last attempt failed because of its node or its connection
}

// ToFile saves the backup at a path or an s3:// address. It replaces an existing file only with force. If a node fails,
// it starts again at the next endpoint, unless the file is a pipe or a device.
func (s *Save) ToFile(ctx context.Context, address string, force bool) (r source.BackupReport, err error) {
	write := func(w io.Writer) (err error) {
		r, err = s.To(ctx, w)
		return err
	}
	for range s.Client.Endpoints() { // the client tries the endpoint that failed last
		err = saveFile(ctx, address, force, write)
		if err == nil || !s.broken || ctx.Err() != nil || input.IsDevice(address) {
			break
		}
	}
	return r, err
}

// To writes the backup to w, and verifies it on the way.
func (s *Save) To(ctx context.Context, w io.Writer) (r source.BackupReport, err error) {
	s.broken = false
	body, err := s.Client.Backup(ctx, s.Query)
	switch {
	case s.Query.Since != 0 && errors.Is(err, kv.ErrCompacted):
		return r, fmt.Errorf("%w; save a full backup, without --since", err)
	case s.BaseCluster != "" && errors.Is(err, kv.ErrInvalidArgument):
		return r, fmt.Errorf("%w; %s is a backup of cluster %q: check --endpoints, or save a full backup",
			err, input.Printable(s.BaseFile), s.BaseCluster)
	case err != nil:
		return r, err
	}
	defer body.Close()
	defer context.AfterFunc(ctx, func() { _ = body.Close() })()
	in := &limited{ctx: ctx, r: body}
	if s.Rate > 0 {
		in.limiter = rate.NewLimiter(rate.Limit(s.Rate), int(min(s.Rate/10, 1<<30)))
	}
	bar, done := s.Progress()
	defer done()
	r, err = source.Copy(w, io.TeeReader(in, bar), s.Secret, s.each)
	s.broken = in.broken.Load()
	if err == nil && s.BaseCluster != "" && s.BaseCluster != r.ClusterID {
		return r, fmt.Errorf("%s is a backup of cluster %q, but this is cluster %q; "+
			"save a full backup, or check --endpoints", input.Printable(s.BaseFile), s.BaseCluster, r.ClusterID)
	}
	return r, err
}

// limited reads a backup from a node at a limited rate.
type limited struct {
	ctx     context.Context //nolint:containedctx // io.Reader has no parameter for it
	r       io.Reader
	limiter *rate.Limiter // of bytes; nil means no limit
	broken  atomic.Bool   // r failed because of its node or its connection
}

func (l *limited) Read(p []byte) (int, error) {
	if l.limiter != nil {
		p = p[:min(len(p), l.limiter.Burst())]
	}
	n, err := l.r.Read(p)
	if errors.Is(err, kv.ErrNotReady) {
		l.broken.Store(true)
	}
	if l.limiter != nil && err == nil {
		err = l.limiter.WaitN(l.ctx, n)
	}
	return n, err
}
