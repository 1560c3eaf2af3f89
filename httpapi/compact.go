package httpapi

import (
	"context"
	"time"

	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/wire"
)

const pinPrefix = "/v1/pins/"

// postCompact serves POST /v1/compact. It removes the history below a revision that no pin holds.
func (s *Server) postCompact(ctx context.Context, x *exchange) error {
	var f struct {
		wire.Compact
		At string `json:"at"`
	}
	_, err := x.readForm(false, &f)
	if err == nil && f.Revision == 0 && input.Word(f.At) == "now" {
		c, err := x.session.CompactAll(ctx)
		return x.writeResult(wire.Compaction(c), err)
	}
	if err == nil {
		f.Revision, err = x.revisionInBody(ctx, f.Revision, f.At)
	}
	if err != nil {
		return err
	}
	c, err := x.session.Compact(ctx, f.Revision)
	return x.writeResult(wire.Compaction(c), err)
}

func (s *Server) getPins(ctx context.Context, x *exchange) error {
	opts, err := x.params.readOptions()
	if err != nil {
		return err
	}
	pins, err := x.session.Pins(ctx, opts)
	return x.writeResult(wire.NewPins(pins), err)
}

// postPin serves POST /v1/pins. It holds the history from a revision on for some time.
func (s *Server) postPin(ctx context.Context, x *exchange) error {
	var f struct {
		wire.HoldHistory
		At string `json:"at"`
	}
	body, err := x.readForm(false, &f)
	if err == nil {
		f.Revision, err = x.revisionInBody(ctx, f.Revision, f.At)
	}
	if err != nil {
		return err
	}
	p, err := x.session.Pin(ctx, f.Revision, time.Duration(f.TTL), x.once(body))
	return x.writeResult(wire.Pin(p), err)
}

func (s *Server) deletePin(ctx context.Context, x *exchange) error {
	return x.writeDone(x.session.Unpin(ctx, x.pathID(pinPrefix), x.once(nil)))
}
