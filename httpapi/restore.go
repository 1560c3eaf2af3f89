package httpapi

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

const (
	// restoreWeight is the memory that a restore takes while no entry is bigger than ordinaryEntryBytes.
	restoreWeight      = 16 << 20
	ordinaryEntryBytes = 2 << 20
	// entryCopies is how often a bigger entry is in memory: as read, in the command that is replicated, and in the next one.
	entryCopies = 3
)

// putSnapshot serves PUT /v1/snapshot: it replaces all data by the content of the backup in the body.
func (s *Server) putSnapshot(_ context.Context, x *exchange) error {
	if x.onceKey != "" {
		return kv.Errorf(kv.CodeInvalidArgument, "a restore takes no Idempotency-Key: repeat it if its answer was lost; if nothing was written since, that changes nothing")
	}
	if err := x.refuseHeaders("If-Match", "If-None-Match", "Content-Range"); err != nil {
		return err
	}
	if err := x.grant.Grow(restoreWeight); err != nil {
		return err
	}
	x.deadline = time.Time{} // the minimum rate bounds the body, and the store bounds each of its steps
	// A deadline ends a Read that waits for the client. It does no harm to later requests, because the connection closes.
	defer context.AfterFunc(s.stopped, func() { _ = x.ctl.SetReadDeadline(time.Now()) })()
	body, err := backup.Unwrap(bodyUntilStop{x}, nil)
	if err != nil {
		return x.badBackup(err)
	}
	defer body.Close()
	ctx, stop := x.streamContext()
	defer stop()
	x.hold.Stream(ctx)
	meter := &entryMeter{r: body, hold: &x.hold}
	b, err := backup.NewReader(meter)
	if err != nil {
		return x.badBackup(err)
	}
	res, err := x.session.Restore(x.r.Context(), meteredBackup{b, meter}, &x.work)
	if err != nil {
		return x.badBackup(err)
	}
	x.setRevision(res.Revision)
	return x.writeJSON(http.StatusOK, wire.NewRestored(res))
}

// entryMeter admits the big entries of a backup while their bytes arrive. The reader keeps its biggest buffer, so the memory
// stays admitted.
type entryMeter struct {
	r       io.Reader
	hold    *budget.Hold
	entry   int64 // bytes that were read for the current entry
	biggest int64
}

func (m *entryMeter) Read(p []byte) (int, error) {
	if size := m.entry + int64(len(p)); size > max(ordinaryEntryBytes, m.biggest) {
		if err := m.hold.Resize(entryCopies * size); err != nil {
			return 0, err
		}
		m.biggest = size
	}
	n, err := m.r.Read(p)
	m.entry += int64(n)
	return n, err
}

// meteredBackup tells its meter where each entry begins.
type meteredBackup struct {
	kv.BackupFiles
	meter *entryMeter
}

// Next implements kv.Backup.
func (b meteredBackup) Next() bool {
	b.meter.entry = 0
	return b.BackupFiles.Next()
}

// bodyUntilStop reads the body of a request until the server begins to stop.
type bodyUntilStop struct{ x *exchange }

func (r bodyUntilStop) Read(p []byte) (int, error) {
	if r.x.s.isStopping() {
		return 0, errStopping()
	}
	n, err := r.x.body.Read(p)
	if r.x.body.slow && r.x.s.isStopping() {
		r.x.body.slow = false
		return n, errStopping()
	}
	return n, err
}

// badBackup returns the error for a body that is no backup or could not be read. Nothing was changed.
func (x *exchange) badBackup(err error) error {
	var e *kv.Error
	switch {
	case x.body.slow:
		return x.bodyError(err, "backup", 0)
	case errors.As(err, &e):
		return err
	case x.s.isStopping():
		return errStopping()
	}
	e = kv.NotApplied(kv.CodeInvalidArgument, "the backup could not be read: it ended early or is damaged; check the file with sett snapshot verify")
	e.Err = err
	return e
}
