package json

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/delays"
	"github.com/settkv/sett/internal/transfer"
	"github.com/settkv/sett/internal/transfer/json/dump"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// Load sends the input as one bulk load, while it arrives. A named file is checked first.
func (s *Source) Load(ctx context.Context, cl *client.Client) (transfer.Changes, error) {
	if s.lines == nil {
		if err := s.begin(ctx); err != nil {
			return transfer.Changes{}, err
		}
	}
	guarded := &delayGuard{lines: s.lines, check: delays.Asking(ctx, cl.Cluster)}
	res, err := load(ctx, cl, guarded, s.lines, s.o.Options)
	s.end()
	if cause := guarded.rejected.Load(); cause != nil {
		return transfer.Changes{}, fmt.Errorf("%w; the keys before that job may have been loaded", *cause)
	}
	if err != nil {
		return transfer.Changes{}, err
	}
	s.warnOfLosses(res.SkippedLeased, res.Applied)
	loaded := res.Applied - res.SkippedLeased
	return transfer.Changes{Loaded: loaded, Skipped: res.SkippedLeased, Revision: res.Revision}, nil
}

// load loads lines, which it reads through guarded. If they were converted, its errors name the entries of the input.
func load(
	ctx context.Context, cl *client.Client, guarded io.Reader, lines *dump.Reader, o dump.Options,
) (client.LoadResult, error) {
	if !lines.Converts() {
		return cl.Import(ctx, guarded, client.ImportOptions{Partial: o.Partial})
	}
	res, err := cl.Load(ctx, guarded)
	if err != nil { // the upload may still read lines, so Err must not be called
		if e := kv.AsError(err); e.Line != 0 {
			err = transfer.BadData(fmt.Errorf("%w; entries loaded before it: %d", atEntry(*e), e.Applied))
		}
		return res, err
	}
	if err := lines.Err(); err != nil {
		return res, fmt.Errorf("%w; entries loaded: %d", err, res.Applied)
	}
	return res, nil
}

// atEntry returns an error in a converted line as one in an entry of the input.
func atEntry(e kv.Error) error {
	if cause, ok := strings.CutPrefix(e.Msg, wire.AtLine(e.Line)); ok {
		e.Msg = fmt.Sprintf("entry %d: %s", e.Line, cause)
	}
	e.Line = 0
	return &e
}

// checkFile returns an error if f is truncated, unless o.Partial is set, or if it needs a conversion that fails.
func checkFile(f transfer.Section, o dump.Options) error {
	lines, err := dump.Open(io.NewSectionReader(f, 0, f.Size()), o)
	switch {
	case err != nil:
		return err
	case lines.Converts():
		_, _ = io.Copy(io.Discard, lines) // Err has the error
		if err := lines.Err(); err != nil {
			return fmt.Errorf("%w; nothing was loaded", err)
		}
	case !o.Partial:
		return client.CheckExport(f, f.Size())
	}
	return nil
}
