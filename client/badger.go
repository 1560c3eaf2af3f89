package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/settkv/sett/internal/badgerfile"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// BadgerExport is the result of ExportBadger.
type BadgerExport struct {
	ExportResult
	// Notes say what Badger can't hold and what became of it, in a sentence each.
	Notes []string
}

// ExportBadger is like Export, but writes a file for DB.Load of Badger v2, v3 and v4. The file has the keys in
// ascending order, with their values, their expiry rounded up to a second, and the parameter badger-meta of their
// content type as user metadata. A leased key expires after its lease's time to live, so the token must be allowed to
// read that lease. It works with nodes of every version, and w needs no buffer.
//
// If the scan fails after its first key, the output ends inside a frame, so that DB.Load fails too.
func (c *Client) ExportBadger(ctx context.Context, w io.Writer, prefix string, o kv.ReadOptions) (BadgerExport, error) {
	s, err := c.Scan(ctx, kv.PrefixRange(prefix), ScanOptions{ReadOptions: o})
	if err != nil {
		return BadgerExport{}, err
	}
	defer s.Close()
	file := badgerfile.NewWriter(w)
	ends := map[kv.LeaseID]time.Time{}
	for s.Next(ctx) {
		if id := s.item.Lease; id != 0 {
			if _, known := ends[id]; !known {
				l, err := c.Lease(ctx, id)
				if err != nil && !errors.Is(err, kv.ErrNotFound) { // the keys of an ended lease expire at once
					return BadgerExport{}, fmt.Errorf("read the lease of the key %.200q: %w", s.item.Key, err)
				}
				ends[id] = time.Now().Add(l.TTL)
			}
			s.item.ExpiresAt = ends[id]
		}
		file.RequiresTokens = file.RequiresTokens || bytes.HasSuffix(s.line, []byte(wire.ProtectedEnd))
		err := file.Add(&s.item)
		if err != nil {
			return BadgerExport{}, fmt.Errorf("write the export: %w", err)
		}
	}
	if s.Err() != nil {
		return BadgerExport{}, s.Err()
	}
	summary, err := file.Finish()
	if err != nil {
		return BadgerExport{}, fmt.Errorf("write the export: %w", err)
	}
	return BadgerExport{ExportResult{Count: summary.Keys, Revision: s.Revision()}, summary.Notes}, nil
}
