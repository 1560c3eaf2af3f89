package httpapi

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"net/http/httputil"
	"strconv"
	"strings"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/internal/base/pair"
)

// getSourceData serves GET /v1/standby/source/data.
func (s *Server) getSourceData(ctx context.Context, x *exchange) error {
	rev, err := x.params.revision("revision", "")
	if err != nil {
		return err
	}
	known, err := strconv.ParseUint(cmp.Or(x.params.get("known"), "0"), 10, 64)
	if err != nil {
		return badParam("known", "%s is not a decimal number", quote(x.params.get("known")))
	}
	q := pair.Query{Part: pair.Part(x.params.get("part")), Revision: rev, Known: known}
	q.Level, _ = strconv.ParseUint(x.r.Header.Get(pair.LevelHeader), 10, 64) // 0 is the cautious assumption
	feed, life, err := x.session.Feed(ctx, q)
	if err != nil {
		return err
	}
	defer feed.Close()
	if err := feed.CheckLevel(q.Level); err != nil {
		return err
	}
	x.introduce(ctx, feed)
	x.Header().Set("Content-Type", backupType)
	x.Header().Set("X-Accel-Buffering", "no")
	x.WriteHeader(http.StatusOK)
	if x.r.Method == http.MethodHead {
		return nil
	}
	if err := x.writeFeed(life, feed, q.Part); err != nil {
		// The standby asks again, and then learns the cause.
		s.log.Debug("data for a standby ended early", "request_id", x.call.ID, "error", err)
		panic(http.ErrAbortHandler)
	}
	return nil
}

// introduce notes a standby that names itself, and names all known ones to it.
func (x *exchange) introduce(ctx context.Context, feed pair.Feed) {
	if caller, ok := pair.ParseSibling(x.r.Header.Get(pair.SiblingHeader)); ok {
		for _, other := range feed.Introduce(ctx, caller) {
			x.Header().Add(pair.SiblingHeader, other.Header())
		}
	}
}

// confirmCluster repeats the id that a probe expects, if the probe means this cluster.
func (s *Server) confirmCluster(x *exchange) {
	probe := x.r.Header.Get(pair.ExpectHeader)
	if probe == "" {
		return
	}
	if leader, ok := s.cfg.Store.Leader(); ok && pair.Means(probe, s.clusterID(), leader.HTTPAddr) {
		wanted, _, _ := strings.Cut(probe, " ")
		x.Header().Set(pair.ExpectHeader, wanted)
	}
}

// writeFeed writes the files, and compresses those of a long part as one stream.
func (x *exchange) writeFeed(ctx context.Context, feed pair.Feed, part pair.Part) error {
	if !part.Long() {
		return x.writeFiles(ctx, feed, untilStop{x})
	}
	z, err := backup.Compress(untilStop{x})
	if err := cmp.Or(err, x.flush()); err != nil { // the first value may have to wait for memory
		return err
	}
	if err := x.writeFiles(ctx, feed, z); err != nil {
		return err
	}
	return z.Close()
}

// writeFiles writes each file in chunks of its own, so that the standby finds its end before the next one begins.
func (x *exchange) writeFiles(ctx context.Context, feed pair.Feed, w io.Writer) error {
	for {
		file := httputil.NewChunkedWriter(w)
		more, err := feed.Write(ctx, file)
		if err != nil {
			return err
		}
		if err := file.Close(); err != nil || !more {
			return err
		}
		if z, ok := w.(interface{ Flush() error }); ok {
			err = z.Flush()
		}
		if err := cmp.Or(err, x.flush()); err != nil {
			return err
		}
	}
}

// postSourceFence serves POST /v1/standby/source/fence.
func (s *Server) postSourceFence(ctx context.Context, x *exchange) error {
	var o pair.Order
	if err := readWithCertificates(x, &o); err != nil {
		return err
	}
	o.Superseded = x.r.Header.Get(pair.SupersededHeader) == "true"
	return x.writeResult(x.session.Obey(ctx, o))
}
