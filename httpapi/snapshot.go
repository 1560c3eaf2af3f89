package httpapi

import (
	"context"
	"net/http"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/kv"
)

const (
	backupType = "application/octet-stream"
	// backupWeight is the memory of a backup's frame and its compressor.
	backupWeight = 4 << 20
)

// getSnapshot serves GET /v1/snapshot: a backup file. The request's timeout bounds only the start. After the start, the
// client must receive the file at the minimum rate.
func (s *Server) getSnapshot(ctx context.Context, x *exchange) error {
	var q kv.BackupQuery
	var err error
	if q.ReadOptions, err = x.params.readOptions(); err != nil {
		return err
	}
	if q.Since, err = x.params.revision("since"); err != nil {
		return err
	}
	if x.params.has("since") && q.Since == 0 {
		return badParam("since", "revisions begin at 1; leave it out for a full backup")
	}
	b, err := x.session.Backup(budget.With(ctx, &x.hold), q, &x.work)
	if err != nil {
		return err
	}
	defer b.Close()
	end, err := x.beginStream(backupWeight)
	if err != nil {
		return err
	}
	defer end()
	x.setRevision(b.Header().Revision)
	h := x.Header()
	h.Set("Content-Type", backupType)
	h.Set("Vary", "Accept-Encoding")
	compress := lists(x.r.Header, "Accept-Encoding", "zstd")
	if compress {
		h.Set("Content-Encoding", "zstd")
	}
	x.paused = true
	x.WriteHeader(http.StatusOK)
	if x.r.Method == http.MethodHead || x.flush() != nil { // the first value may have to wait for memory
		return nil
	}
	write := backup.Write
	if compress {
		write = backup.WriteCompressed
	}
	if _, err := write(untilStop{x}, b); err != nil {
		s.log.Warn("backup ended early", "request_id", x.id, "error", err)
		// The client must not take the file for complete.
		panic(http.ErrAbortHandler)
	}
	return nil
}

// untilStop writes an answer until the server begins to stop.
type untilStop struct{ x *exchange }

func (w untilStop) Write(p []byte) (int, error) {
	if w.x.s.isStopping() {
		return 0, errStopping()
	}
	return w.x.Write(p)
}
