package httpapi

import (
	"context"
	"net/http"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

const pinPrefix = "/v1/pins/"

// postCompact serves POST /v1/compact. It removes the history below a revision that no pin holds.
func (s *Server) postCompact(ctx context.Context, x *exchange) error {
	var f wire.Compact
	if _, err := x.readForm(false, &f); err != nil {
		return err
	}
	if f.Revision == 0 {
		return kv.Errorf(kv.CodeInvalidArgument, `the JSON body names no revision; it takes {"revision": R}, R being the oldest revision to be kept`)
	}
	c, err := x.session.Compact(ctx, f.Revision, &x.work)
	return x.writeResult(wire.Compaction(c), err)
}

// getPins serves GET /v1/pins.
func (s *Server) getPins(ctx context.Context, x *exchange) error {
	opts, err := x.params.readOptions()
	if err != nil {
		return err
	}
	pins, err := x.session.Pins(ctx, opts, &x.work)
	return x.writeResult(wire.NewPins(pins), err)
}

// postPin serves POST /v1/pins. It holds the history from a revision on for some time.
func (s *Server) postPin(ctx context.Context, x *exchange) error {
	var f wire.HoldHistory
	body, err := x.readForm(false, &f)
	if err != nil {
		return err
	}
	ttl := time.Duration(f.TTL)
	if f.Revision == 0 || ttl == 0 {
		return kv.Errorf(kv.CodeInvalidArgument, `the JSON body needs a revision and a ttl, for example {"revision": 42, "ttl": "1h"}`)
	}
	if ttl > kv.MaxPinTTL {
		return kv.Errorf(kv.CodeInvalidArgument, "the JSON body has a ttl of more than %s, which is how long a pin may hold history", kv.FormatDuration(kv.MaxPinTTL))
	}
	p, replayed, err := x.session.Pin(ctx, f.Revision, ttl, x.once(body), &x.work)
	x.setReplayed(replayed)
	return x.writeResult(wire.Pin(p), err)
}

// deletePin serves DELETE /v1/pins/{id}.
func (s *Server) deletePin(ctx context.Context, x *exchange) error {
	id, err := x.pathID(pinPrefix)
	if err != nil {
		return err
	}
	if err := x.noBody(); err != nil {
		return err
	}
	replayed, err := x.session.Unpin(ctx, id, x.once(nil), &x.work)
	x.setReplayed(replayed)
	if err != nil {
		return err
	}
	x.WriteHeader(http.StatusNoContent)
	return nil
}
