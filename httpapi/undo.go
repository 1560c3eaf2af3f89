package httpapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/wire"
)

// The defaults of a page of changes: its revisions, and the keys that each of them names.
const (
	defaultRevisions   = 100
	defaultChangedKeys = 10
)

// selectionParams returns more and the names of the parameters that selection parses.
func selectionParams(more ...string) []string {
	return append([]string{"revision", "from", "to", "since", "until", "prefix", "match", "author"}, more...)
}

// selection parses the parameters that select changes.
func (x *exchange) selection(ctx context.Context) (kv.Selection, error) {
	const ifZero = "revisions begin at 1"
	p := x.params
	only, badOnly := p.revision("revision", ifZero)
	from, badFrom := p.revision("from", ifZero)
	to, badTo := p.revision("to", ifZero)
	since, badSince := x.timeParam(ctx, "since")
	until, err := x.timeParam(ctx, "until")
	if only != 0 {
		from, to, err = only, only, p.reject("it does not go with revision", "from", "to", "since", "until")
	}
	if p.has("author") && p.get("author") == "" {
		err = badParam("author", "it is empty; give it a value (is a shell variable unset?)")
	}
	q := kv.Selection{
		From: from, To: to, Since: since.First, Until: until.Until(since.First),
		Prefixes: p.all("prefix"), Patterns: p.all("match"), Author: p.get("author"),
	}
	return q, cmp.Or(badOnly, badFrom, badTo, badSince, err)
}

// getChanges serves GET /v1/changes. It returns a page of revisions, the newest first.
func (s *Server) getChanges(ctx context.Context, x *exchange) error {
	selection, err := x.selection(ctx)
	limit, badLimit := x.params.number("limit", 1, kv.MaxRangeLimit, defaultRevisions)
	keys, badKeys := x.params.number("key_limit", 0, kv.MaxRangeLimit, defaultChangedKeys)
	if err := cmp.Or(err, badLimit, badKeys); err != nil {
		return err
	}
	q := kv.ChangesQuery{Selection: selection, Limit: limit, Keys: keys}
	for _, kind := range input.List(x.params.get("kind")) {
		q.Kinds = append(q.Kinds, kv.ChangeKind(input.Word(kind)))
	}
	page, err := x.session.Changes(ctx, q)
	return x.writeResult(wire.NewChanges(page), err)
}

// serveUndo serves /v1/undo with a line of JSON for each key. POST takes changes back, and GET is its dry run. The request's timeout
// bounds the start, and each transaction.
func (s *Server) serveUndo(ctx context.Context, x *exchange) error {
	selection, err := x.selection(ctx)
	if err := cmp.Or(err, x.noBody()); err != nil {
		return err
	}
	out := pieces{x: x, size: pieceBytes}
	q := kv.Undo{Selection: selection, Overwrite: x.params.flag("overwrite"), DryRun: isRead(x.r)}
	q.Partial, q.Strict = x.params.flag("partial"), x.params.flag("strict")
	res, err := x.session.Undo(ctx, q, func(r kv.UndoResult) {
		x.Header().Set("Content-Type", ndjson)
		x.WriteHeader(http.StatusOK)
		out.buf = appendJSONLine(out.buf, wire.UndoLine{Begin: true, From: r.From, To: r.To})
		out.flush()
	}, func(k kv.UndoKey) error {
		out.spill(appendJSONLine(out.buf, wire.NewUndoKey(k)))
		return out.err
	})
	if errors.Is(err, kv.ErrPreconditionFailed) {
		err = new(*kv.AsError(err)).Advise(kv.HintPartial, "partial=1 allows a partial undo")
	}
	if x.status == 0 {
		return err
	}
	out.end(appendJSONLine(nil, wire.EndUndo(res)), err)
	return nil
}
