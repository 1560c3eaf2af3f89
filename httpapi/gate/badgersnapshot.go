package gate

import (
	"cmp"
	"context"
	"io"

	"github.com/settkv/sett/internal/badgerfile"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// BadgerSnapshot is a file for Badger's DB.Load. It is valid until its call ends.
type BadgerSnapshot struct {
	badgerfile.Summary
	c    *Call
	data kv.Backup
}

// BadgerSnapshot is like Backup, for Badger's format. It reads the revision once before it returns, to learn the length
// of the file and what Badger can't hold. Write reads the revision again, so the node keeps no copy.
func (s Session) BadgerSnapshot(ctx context.Context, o kv.ReadOptions) (*BadgerSnapshot, error) {
	c := s.c
	measured, err := s.Backup(ctx, kv.BackupQuery{ReadOptions: o})
	if err != nil {
		return nil, err
	}
	defer measured.Close()
	// The second backup begins now, while the first holds the history of their revision.
	same := kv.BackupQuery{ReadOptions: kv.ReadOptions{Revision: c.Revision, Consistency: kv.Stale}}
	data, err := c.ops.Backup(c.bound(ctx), same, &request.Trace{})
	if err != nil {
		return nil, c.settle(err)
	}
	c.cleanup = append(c.cleanup, data.Close)
	summary, err := c.writeForBadger(io.Discard, measured)
	if err != nil {
		return nil, c.settle(err)
	}
	if len(summary.Notes) > 0 {
		c.g.cfg.Logger.Warn("a snapshot for Badger differs from the data; its Sett-Note headers say how",
			"request_id", c.ID, "revision", c.Revision)
	}
	return &BadgerSnapshot{Summary: summary, c: c, data: data}, nil
}

// Write writes the file as badgerfile.Writer does. It fails when the gate drains. Call it only once.
func (b *BadgerSnapshot) Write(w io.Writer) error {
	_, err := b.c.writeForBadger(w, b.data)
	return err
}

func (c *Call) writeForBadger(w io.Writer, data kv.Backup) (badgerfile.Summary, error) {
	defer c.Hold.Drop()
	file := badgerfile.NewWriter(w)
	file.RequiresTokens = c.HasToken()
	for data.Next() {
		e := *data.Entry()
		if e.Item.Lease != 0 {
			e.Item.ExpiresAt = data.Header().CreatedAt.Add(e.LeaseTTL)
		}
		err := cmp.Or(file.Add(&e.Item), c.g.Stopping(), c.ctx.Err())
		if err != nil {
			return badgerfile.Summary{}, err
		}
	}
	if data.Err() != nil {
		return badgerfile.Summary{}, data.Err()
	}
	return file.Finish()
}
