package httpapi

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/internal/front/gate"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

const (
	backupType = "application/octet-stream"
	// maxNotes bounds the headers of a snapshot for etcd, because proxies reject big ones.
	maxNotes = 12
)

// getSnapshot serves GET /v1/snapshot.
func (s *Server) getSnapshot(ctx context.Context, x *exchange) error {
	format, given := x.params.lookup("format")
	switch {
	case !given || format == "sett":
		return s.getBackup(ctx, x)
	case format == "badger":
		return s.getBadgerSnapshot(ctx, x)
	}
	return badParam("format", "%s is neither sett nor badger; /v1/snapshot/etcd has etcd's format", quote(format))
}

// getBackup responds with a backup file. The request's timeout bounds only the start. After the start, the
// client must receive the file at the minimum rate.
func (s *Server) getBackup(ctx context.Context, x *exchange) error {
	opts, err := x.readOptions(ctx)
	since, badSince := x.params.revision("since", "revisions begin at 1; leave it out for a full backup")
	replaced, badReplaced := x.params.revision("replaced", "revisions begin at 1; leave it out for the current data")
	if err := cmp.Or(err, badSince, badReplaced); err != nil {
		return err
	}
	b, err := x.session.Backup(ctx, kv.BackupQuery{ReadOptions: opts, Since: since, Replaced: replaced})
	if err != nil {
		return err
	}
	defer b.Close()
	h := x.Header()
	h.Set("Content-Type", backupType)
	h.Set("Vary", "Accept-Encoding")
	write := backup.Write
	if prefers(x.r.Header.Values("Accept-Encoding"), "zstd", "identity") {
		write = backup.WriteCompressed
		h.Set("Content-Encoding", "zstd")
	}
	x.WriteHeader(http.StatusOK)
	if x.r.Method == http.MethodHead || x.flush() != nil { // the first value may have to wait for memory
		return nil
	}
	if _, err := write(untilStop{x}, pair.BackupAtLevel(b, readerLevel(x.r))); err != nil {
		s.log.Warn("backup ended early", "request_id", x.call.ID, "error", err)
		// The client must not take the file for complete.
		panic(http.ErrAbortHandler)
	}
	return nil
}

// readerLevel returns the feature level whose backups the sender of r can read. The Go clients of older versions verify
// what they save. They name no level, and send the User-Agent of Go's library.
func readerLevel(r *http.Request) uint64 {
	if level, err := strconv.ParseUint(r.Header.Get(pair.LevelHeader), 10, 64); err == nil {
		return level
	}
	if strings.HasPrefix(r.UserAgent(), "Go-http-client/") {
		return feature.Level4
	}
	return feature.Highest
}

// getEtcdSnapshot serves GET /v1/snapshot/etcd: a snapshot in etcd's format. The response begins once the node has read all data.
func (s *Server) getEtcdSnapshot(ctx context.Context, x *exchange) error {
	opts, err := x.params.readOptions()
	if err != nil {
		return err
	}
	snap, err := x.session.EtcdSnapshot(ctx, opts.Consistency)
	if err != nil {
		return err
	}
	h := x.Header()
	h.Set("Content-Type", backupType)
	h.Set("Content-Length", strconv.FormatInt(snap.Size()+sha256.Size, 10))
	for i, note := range snap.Notes {
		if i == maxNotes {
			h.Add("Sett-Note", fmt.Sprintf("the node's log has %d more differences under the request id %s", len(snap.Notes)-i, x.call.ID))
			break
		}
		h.Add("Sett-Note", note)
	}
	if x.WriteHeader(http.StatusOK); x.r.Method == http.MethodHead {
		return nil
	}
	if err := snap.Write(x); err != nil {
		s.log.Warn("snapshot for etcd ended early", "request_id", x.call.ID, "error", err)
		panic(http.ErrAbortHandler)
	}
	return nil
}

// untilStop writes a response until the server begins to stop.
type untilStop struct{ x *exchange }

func (w untilStop) Write(p []byte) (int, error) {
	if err := w.x.s.gate.Stopping(); err != nil {
		return 0, err
	}
	return w.x.Write(p)
}

// putBackup serves PUT /v1/snapshot: it replaces all data by the content of the backup in the body.
func (s *Server) putBackup(_ context.Context, x *exchange) error {
	if x.onceKey != "" {
		return kv.Errorf(kv.CodeInvalidArgument, "a restore takes no Idempotency-Key: retry it if its response was lost; if nothing was written since, that changes nothing")
	}
	accessBytes, err := x.params.number("access_bytes", 0, gate.MaxAccessBytes, 0)
	if err != nil {
		return err
	}
	// A deadline ends a Read that waits for the client. It does no harm to later requests, because the connection closes.
	defer context.AfterFunc(s.gate.Draining, func() { _ = x.ctl.SetReadDeadline(time.Now()) })()
	res, err := x.session.Restore(gate.RestoreRequest{
		Body: &x.body, Exact: x.params.flag("keep_revisions"), AccessBytes: accessBytes, ParseAccess: parseAccess,
		OfStandby: x.r.Header.Get(pair.OfStandbyHeader) == "true",
	})
	if err != nil && errors.Is(x.body.err, os.ErrDeadlineExceeded) {
		return cmp.Or(s.gate.Stopping(), x.errSlowBody(err))
	}
	return x.writeResult(wire.RestoreResponse{Restored: wire.NewRestored(res.Restored), Warnings: res.Warnings}, err)
}

func parseAccess(line []byte) (kv.AccessChange, error) {
	var f wire.AccessChange
	if err := wire.Parse(line, &f); err != nil {
		return kv.AccessChange{}, err
	}
	return f.Change()
}
