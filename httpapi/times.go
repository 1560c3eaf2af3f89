package httpapi

import (
	"context"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/wire"
)

// timeParam parses a time, and returns the zero period if the parameter is missing.
func (x *exchange) timeParam(ctx context.Context, name string) (input.Period, error) {
	text, ok := x.params.lookup(name)
	if !ok {
		return input.Period{}, nil
	}
	return x.parseTime(ctx, text, func(problem string) error { return badParam(name, "%s", problem) })
}

// parseTime parses a time. A duration counts back from the cluster's time, and a time without a zone is in UTC. bad makes the
// error for a malformed one.
func (x *exchange) parseTime(ctx context.Context, text string, bad func(problem string) error) (input.Period, error) {
	now, err := x.session.Now(ctx)
	if err != nil {
		return input.Period{}, err
	}
	t, err := input.TimePeriod(text, now.UTC())
	if err != nil {
		return t, bad(quote(text) + ": " + err.Error())
	}
	return t, nil
}

// revisionAt returns the revision of the time in the parameter at, or o.Revision without it.
func (x *exchange) revisionAt(ctx context.Context, o kv.ReadOptions) (kv.Revision, error) {
	at, err := x.timeParam(ctx, "at")
	switch {
	case err != nil || at.First.IsZero():
		return o.Revision, err
	case o.Revision != 0:
		return 0, badParam("at", "it does not go with a revision; give one of them")
	case x.params.has("after"): // a cursor has the revision of its first page, and a duration would have moved on
		return 0, nil
	}
	return x.session.RevisionAt(ctx, at.First, o)
}

// revisionInBody returns the revision that a body names by one of its fields revision and at.
func (x *exchange) revisionInBody(ctx context.Context, rev kv.Revision, at string) (kv.Revision, error) {
	bad := func(problem string) error { return kv.Errorf(kv.CodeInvalidArgument, "the field at: %s", problem) }
	switch {
	case at == "":
		return rev, nil
	case rev != 0:
		return 0, bad("it does not go with revision; give one of them")
	}
	t, err := x.parseTime(ctx, at, bad)
	if err != nil {
		return 0, err
	}
	return x.session.RevisionAt(ctx, t.First, kv.ReadOptions{})
}

// readOptions is params.readOptions for a read that takes a time in place of a revision.
func (x *exchange) readOptions(ctx context.Context) (kv.ReadOptions, error) {
	o, err := x.params.readOptions()
	if err == nil {
		o.Revision, err = x.revisionAt(ctx, o)
	}
	return o, err
}

// revisionSince returns the first revision from the time in the parameter since on, or from without it.
func (x *exchange) revisionSince(ctx context.Context, from kv.Revision) (kv.Revision, error) {
	since, err := x.timeParam(ctx, "since")
	switch {
	case err != nil || since.First.IsZero():
		return from, err
	case from != 0:
		return 0, badParam("since", "it does not go with from; give one of them")
	}
	before, err := x.session.RevisionAt(ctx, since.First.Add(-time.Millisecond), kv.ReadOptions{})
	return before + 1, err
}

// getRevision serves GET /v1/revision. It returns the cluster's time, and the revision of the time in the parameter at.
func (s *Server) getRevision(ctx context.Context, x *exchange) error {
	o, err := x.readOptions(ctx)
	if err != nil {
		return err
	}
	now, err := x.session.Now(ctx)
	return x.writeResult(wire.RevisionAt{Revision: o.Revision, Now: now}, err)
}
