package source

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
	"github.com/settkv/sett/snapshot/jsonfile"
	"github.com/settkv/sett/snapshot/restore"
	"github.com/settkv/sett/wire"
)

// Load sends the input as one bulk load, while it arrives. A named file is checked first.
func (s *jsonSource) Load(ctx context.Context, cl *client.Client) (restore.Changes, error) {
	if s.lines == nil {
		if err := s.begin(ctx); err != nil {
			return restore.Changes{}, err
		}
	}
	res, err := s.send(ctx, cl)
	s.end()
	if err != nil {
		return restore.Changes{}, err
	}
	skipped := res.SkippedLeased + res.SkippedExpired
	c := restore.Changes{Loaded: res.Applied - skipped, Skipped: skipped + s.lines.Skipped(), Revision: res.Revision}
	c.Loaded -= res.SkippedEqual
	c.Expired, c.Equal = res.SkippedExpired, res.SkippedEqual
	return c, nil
}

// send loads the lines. If they were converted, its errors name the entries of the input.
func (s *jsonSource) send(ctx context.Context, cl *client.Client) (client.LoadResult, error) {
	o := client.ImportOptions{KeysOnly: s.o.Options.AllowOpen, Force: s.o.Options.Force, SkipEqual: true}
	o.Partial = s.o.JSON.Partial || s.lines.Converts() // the conversion checks the end
	res, err := cl.Import(ctx, s.lines, o)
	if !s.lines.Converts() {
		return res, err
	}
	if err != nil { // the upload may still read lines, so Err must not be called
		if e := kv.AsError(err); e.Line != 0 {
			err = restore.BadData(fmt.Errorf("%w; entries loaded before it: %d", atEntry(*e), e.Applied))
		}
		return res, err
	}
	if err := s.lines.Err(); err != nil {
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

// checkFile looks for jobs in f. It returns an error if f is truncated without Partial, or its conversion fails.
func (s *jsonSource) checkFile(f restore.Section) error {
	lines, err := jsonfile.Open(io.NewSectionReader(f, 0, f.Size()), s.o.JSON)
	if err != nil {
		return err
	}
	in := bufio.NewScanner(lines)
	for in.Buffer(nil, kv.MaxRequestBytesBound); in.Scan(); { // the load reports its error
		s.about.HasJobs = s.about.HasJobs || bytes.Contains(in.Bytes(), []byte(jobkey.Jobs))
	}
	switch {
	case lines.Err() != nil:
		return fmt.Errorf("%w; nothing was loaded", lines.Err())
	case !lines.Converts() && !s.o.JSON.Partial:
		return client.CheckExport(f, f.Size())
	}
	return nil
}
