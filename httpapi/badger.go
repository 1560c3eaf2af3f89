package httpapi

import (
	"cmp"
	"context"
)

// getBadgerSnapshot serves GET /v1/snapshot?format=badger. Badger's format has no end, and a proxy that speaks HTTP/1.0
// hides an aborted response. So the response has a Content-Length, and begins once the node has read all data.
func (s *Server) getBadgerSnapshot(ctx context.Context, x *exchange) error {
	opts, err := x.readOptions(ctx)
	err = cmp.Or(err, x.params.reject("a file for Badger has all keys of one revision; leave it out", "since"),
		x.params.reject("replaced data is saved only in Sett's format", "replaced"))
	if err != nil {
		return err
	}
	snap, err := x.session.BadgerSnapshot(ctx, opts)
	if err != nil {
		return err
	}
	x.sendSnapshot("Badger", snap.Bytes, snap.Notes, func() error { return snap.Write(unbuffered{x}) })
	return nil
}

// unbuffered sends each write at once, so that an aborted response ends where a write has ended.
type unbuffered struct{ x *exchange }

func (w unbuffered) Write(p []byte) (int, error) {
	n, err := w.x.Write(p)
	if err != nil {
		return n, err
	}
	return n, w.x.flush()
}
