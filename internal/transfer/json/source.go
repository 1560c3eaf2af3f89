// Package json reads the JSON of Sett, Consul and etcd as a transfer.Source.
//
// A bulk load sends the lines as they arrive. Every other use needs each key once and in order, so the lines are
// sorted in the temporary store first.
package json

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

	"github.com/settkv/sett/internal/transfer"
	"github.com/settkv/sett/internal/transfer/format"
	"github.com/settkv/sett/internal/transfer/json/dump"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// Options are the options of Open.
type Options struct {
	dump.Options
	Transfer transfer.Options
	// Limits and Now are those of the cluster. Only a sorted source needs them.
	Limits kv.ClusterSettings
	Now    time.Time
	Report transfer.Reporter
}

// Source is one input of JSON.
type Source struct {
	file  transfer.File
	o     Options
	about transfer.Description

	lines  *dump.Reader // nil unless the input is open
	end    func()       // closes the input
	sorted *sorter      // nil until the lines are sorted
}

// Open waits for the beginning of the input. Unless the transfer is a bulk load, it reads and checks all of it.
func Open(ctx context.Context, f transfer.File, o Options) (*Source, error) {
	s := &Source{file: f, o: o, end: func() {}}
	s.about = transfer.Description{Format: format.JSON, Header: transfer.HeaderOf(format.JSON)}
	err := s.begin(ctx)
	if err == nil {
		s.warn(s.lines.Doubt()) // a load may fail after it has stored some lines
	}
	if err == nil && !o.Transfer.Bulk() {
		err = s.sort(ctx)
	}
	if err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// Describe implements transfer.Source.
func (s *Source) Describe() transfer.Description { return s.about }

// Read implements transfer.Source. Only a merge gets the deletes.
func (s *Source) Read(ctx context.Context, use func(kv.Backup) error) error {
	if s.sorted == nil {
		if err := s.sort(ctx); err != nil {
			return err
		}
	}
	return transfer.ReadSorted(format.JSON, s.sorted.entries(ctx, s.o.Transfer.Mode == transfer.Merge), use)
}

// Close implements transfer.Source.
func (s *Source) Close() {
	s.end()
	if s.sorted != nil {
		s.sorted.close()
	}
}

// begin opens the input.
func (s *Source) begin(ctx context.Context) error {
	in, err := s.file.Open(ctx)
	if err != nil {
		return err
	}
	size := int64(-1)
	if f, ok := in.(transfer.Section); ok && s.file.Path != "" {
		size = f.Size()
		if s.o.Transfer.Bulk() { // a sort checks it anyway
			err = checkFile(f, s.o.Options)
		}
	}
	advance, done := s.o.Report.Progress("import", size)
	s.end = sync.OnceFunc(func() {
		done()
		_ = in.Close() // it was only read
	})
	if err == nil {
		s.lines, err = dump.Open(io.TeeReader(in, advance), s.o.Options)
	}
	return err
}

// sort reads the open input to its end, by the rules of a bulk load.
func (s *Source) sort(ctx context.Context) (err error) {
	defer func() {
		s.end()
		s.lines = nil
	}()
	s.sorted, err = openSorter(s.o.Transfer.Keys(), s.o.Now)
	if err != nil {
		return err
	}
	p := dump.LineParser{JSON: wire.LineParser{Limits: s.o.Limits}, Now: s.o.Now}
	in := bufio.NewScanner(s.lines)
	in.Buffer(make([]byte, 64<<10), int(s.o.Limits.MaxRequestBytes)+len("\r\n"))
	var bad error
	for bad == nil && in.Scan() {
		p.Ops = p.Ops[:0]
		bad = p.Parse(append(slices.Clip(in.Bytes()), '\n'))
		if err := cmp.Or(ctx.Err(), s.sorted.add(p.Ops)); err != nil {
			return err
		}
	}
	if bad != nil && s.o.Partial && !s.lines.Converts() && !in.Scan() { // the last line is cut off
		bad = nil
	}
	if err := s.checkEnd(&p, cmp.Or(bad, in.Err(), s.lines.Err())); err != nil {
		return transfer.Unreadable(s.file.Name, err)
	}
	s.about.Prefix, s.about.Unmarked = p.Prefix, !p.Ended
	s.about.MayLackKeys = !p.IsExport || !p.Ended
	if !s.o.Transfer.Bulk() {
		s.warnOfLosses(p.SkippedLeased, p.Applied)
	}
	return nil
}

// checkEnd returns the fault of an input whose reading has ended with err, which may be nil.
func (s *Source) checkEnd(p *dump.LineParser, err error) error {
	o := s.o.Transfer
	switch e, inLine := errors.AsType[*kv.Error](err); {
	case errors.Is(err, bufio.ErrTooLong):
		return dump.AtLine(p.Lines+1, kv.TooLarge("line", s.o.Limits.MaxRequestBytes))
	case inLine && s.lines.Converts():
		return atEntry(*e)
	case err != nil:
		return err
	case p.Begun && !p.Ended && !s.o.Partial:
		return errors.New("the export has a beginning and no end, so it is not whole: make it again")
	case !p.IsExport && (p.Applied == 0 && o.Offline || s.sorted.puts == 0 && o.Mode != transfer.Merge):
		return errors.New("it has no keys, and is no export of Sett; did the command that wrote it fail?")
	}
	return nil
}

func (s *Source) warnOfLosses(leased, lines uint64) {
	for _, text := range s.lines.Warnings() {
		s.warn(text)
	}
	if leased > 0 && s.o.Transfer.Mode == transfer.Replace {
		s.warn(fmt.Sprintf("%d keys had a lease or were claims of jobs, which JSON can't bring back, so they count as "+
			"absent and the cluster loses them; only a file of sett backup has leases", leased))
	} else if leased > 0 {
		s.warn(fmt.Sprintf("skipped %d of %d lines, because their keys had a lease or were claims of jobs; "+
			"sett snapshot save and sett restore keep leased keys", leased, lines))
	}
}

func (s *Source) warn(text string) {
	if text != "" {
		s.o.Report.Warn(text)
	}
}
