package source

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/jsonfile"
	"github.com/settkv/sett/snapshot/restore"
	"github.com/settkv/sett/wire"
)

// jsonSource is one input of JSON.
type jsonSource struct {
	file  restore.File
	o     Config
	about restore.Description
	// limits and now are those of the cluster. Only a sorted source needs them.
	limits kv.ClusterSettings
	now    time.Time

	lines  *jsonfile.Reader // nil unless the input is open
	end    func()           // closes the input
	sorted *sorter          // nil until the lines are sorted
}

// openJSON waits for the beginning of the input. Unless the transfer is a bulk load, it reads and checks all of it.
func (o *opener) openJSON(ctx context.Context, files []restore.File) (_ restore.Source, err error) {
	o.JSON.Force = o.Options.Force
	s := &jsonSource{o: o.Config, end: func() {}}
	if o.Options.Bulk() && o.Options.Confirm {
		if err := o.copyPipes(ctx, files); err != nil {
			return nil, err
		}
	}
	s.file = files[0]
	s.about = restore.Description{Format: format.JSON, Header: restore.HeaderOf(format.JSON)}
	err = s.begin(ctx)
	if err == nil && (!o.Options.Bulk() || o.Options.Confirm || s.about.HasJobs) {
		s.limits, s.now, err = o.limits(ctx)
	}
	if err == nil && !o.Options.Bulk() {
		err = s.sort(ctx)
	}
	if err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// Describe implements restore.Source.
func (s *jsonSource) Describe() restore.Description { return s.about }

// Read implements restore.Source. Only a merge gets the deletes.
func (s *jsonSource) Read(ctx context.Context, use func(kv.Backup) error) error {
	if s.sorted == nil {
		if err := s.sort(ctx); err != nil {
			return err
		}
	}
	return restore.ReadSorted(format.JSON, func(visit func(kv.BackupEntry) error) error {
		return s.sorted.each(ctx, s.o.Options.Mode == restore.Merge, visit)
	}, use)
}

// Close implements restore.Source.
func (s *jsonSource) Close() {
	s.end()
	if s.sorted != nil {
		s.sorted.close()
	}
}

// begin opens the input.
func (s *jsonSource) begin(ctx context.Context) error {
	in, err := s.file.Open(ctx)
	if err != nil {
		return err
	}
	size := int64(-1)
	if f, ok := in.(restore.Section); ok && s.file.Path != "" {
		size = f.Size()
		if s.o.Options.Bulk() { // a sort checks it anyway
			err = s.checkFile(f)
		}
	}
	advance, done := s.o.Report.Progress("import", size)
	s.end = sync.OnceFunc(func() {
		done()
		_ = in.Close() // it was only read
	})
	if err == nil {
		s.lines, err = jsonfile.Open(io.TeeReader(in, advance), s.o.JSON)
	}
	if err == nil {
		s.about.Header.RequiresTokens = s.lines.RequiresTokens
	}
	return err
}

// sort reads the open input to its end, by the rules of a bulk load.
func (s *jsonSource) sort(ctx context.Context) (err error) {
	defer func() {
		s.end()
		s.lines = nil
	}()
	s.sorted, err = openSorter(s.o.Options.Keys(), s.now)
	if err != nil {
		return err
	}
	p := jsonfile.LineParser{JSON: wire.LineParser{Limits: s.limits}, Now: s.now}
	in := bufio.NewScanner(s.lines)
	in.Buffer(make([]byte, 64<<10), int(s.limits.MaxRequestBytes)+len("\r\n"))
	var bad error
	for bad == nil && in.Scan() {
		p.Ops = p.Ops[:0]
		bad = p.Parse(append(slices.Clip(in.Bytes()), '\n'))
		if err := cmp.Or(ctx.Err(), s.sorted.add(p.Ops)); err != nil {
			return err
		}
	}
	if bad != nil && s.o.JSON.Partial && !s.lines.Converts() && !in.Scan() { // the last line is cut off
		bad = nil
	}
	if err := s.checkEnd(&p, cmp.Or(bad, in.Err(), s.lines.Err())); err != nil {
		return restore.Unreadable(s.file.Name, err)
	}
	s.about.Prefix, s.about.Unmarked = cmp.Or(string(p.Start.Prefix), string(p.Start.PrefixBase64)), !p.Ended
	s.about.Header.RequiresTokens = p.RequiresTokens
	leased := p.SkippedLeased + s.lines.Skipped()
	switch {
	case !p.Start.Begin || !p.Ended:
		s.about.MayLack = "the input is no whole file of sett export, so it may have only some keys"
	case s.sorted.puts == 0 && leased == 0:
		s.about.MayLack = "the export has no keys"
	case leased > 0:
		s.about.MayLack = "JSON can't bring back leased keys, which only a file of sett backup can"
	}
	if leased > 0 && !s.o.Options.Bulk() {
		s.o.Report.Note(fmt.Sprintf("%d keys of the input count as absent, because they had a lease or were claims "+
			"of jobs", leased))
	}
	return nil
}

// checkEnd returns the fault of an input whose reading has ended with err, which may be nil.
func (s *jsonSource) checkEnd(p *jsonfile.LineParser, err error) error {
	o := s.o.Options
	switch e, inLine := errors.AsType[*kv.Error](err); {
	case errors.Is(err, bufio.ErrTooLong):
		return jsonfile.AtLine(p.Lines+1, kv.TooLarge("line", s.limits.MaxRequestBytes))
	case inLine && s.lines.Converts():
		return atEntry(*e)
	case err != nil:
		return err
	case p.Start.Begin && !p.Ended && !s.o.JSON.Partial:
		return errors.New("the export has a beginning and no end, so it is not whole: make it again")
	case !p.Start.Begin && (p.Applied == 0 && o.Offline || s.sorted.puts == 0 && o.Mode != restore.Merge):
		return errors.New("it has no keys, and is no export of Sett; did the command that wrote it fail?")
	}
	return nil
}
