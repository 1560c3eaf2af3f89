package backups

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/backup/diff"
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/storage/manifest"
	"github.com/settkv/sett/kv"
)

// verdictWait bounds the wait for the local check of the bytes that a node has rejected. The check may be blocked on a pipe.
const verdictWait = 5 * time.Second

// Restore replaces all data of a cluster by the chain, which must begin with a full backup. It verifies the files while
// it sends them, because a node does not know their names. It also writes the bytes that it sends to tee.
func (c *Chain) Restore(
	ctx context.Context, cl *client.Client, o client.RestoreOptions, tee io.Writer,
) (kv.Restored, error) {
	reading, cancel := context.WithCancel(ctx)
	defer cancel()
	body, send := io.Pipe()
	checked := make(chan error, 1)
	go func() {
		err := c.read(reading, true, io.MultiWriter(send, tee), func(b *backup.Reader) error {
			_, err := readBackup(b, nil)
			return err
		})
		if err == nil && c.BeforeSwitch != nil {
			err = c.BeforeSwitch(reading)
		}
		checked <- err
		_ = send.CloseWithError(err)
	}()
	// The request starts with the first byte. A wrong secret then does not occupy the cluster's only restore.
	buffered := bufio.NewReaderSize(body, 64<<10)
	defer context.AfterFunc(reading, func() { _ = send.CloseWithError(reading.Err()) })()
	if _, err := buffered.Peek(1); err != nil {
		return kv.Restored{}, err
	}
	res, err := cl.RestoreWith(ctx, buffered, o)
	_ = body.Close()
	if errors.Is(err, kv.ErrInvalidArgument) {
		select {
		case local := <-checked:
			if errors.As(local, new(*fileError)) {
				err = fmt.Errorf("nothing was restored, because the backup cannot be read: %w", local)
			}
		case <-time.After(verdictWait):
		}
	}
	return res, badBackup(err)
}

// WithSetup is like WithContent, but the content has the cluster's tokens, policies, quotas and settings, if the chain has them.
// It returns those, or nil.
func (c *Chain) WithSetup(ctx context.Context, tee io.Writer, use func(kv.BackupFiles) error) (_ *manifest.Setup, err error) {
	if err := c.findSetup(ctx); err != nil {
		return nil, err
	}
	err = c.WithContent(ctx, tee, func(b kv.BackupFiles) error { return use(setupBackup{b, c}) })
	return c.setup, err
}

// node.RestoreOffline restores users and settings only from files of this type.
var _ manifest.SetupFiles = setupBackup{}

type setupBackup struct {
	kv.BackupFiles
	chain *Chain
}

func (b setupBackup) Setup() *manifest.Setup { return b.chain.setup }

// WithContent calls use with the content of the chain, which must begin with a full backup. If a file is unreadable or
// corrupt, it returns an error that names the file instead of use's error. It writes the bytes that it reads to tee.
func (c *Chain) WithContent(ctx context.Context, tee io.Writer, use func(kv.BackupFiles) error) error {
	return badBackup(c.read(ctx, true, tee, func(b *backup.Reader) error { return use(b) }))
}

// RangeOptions are the options of [Chain.RestoreRange].
type RangeOptions struct {
	Keys   kv.Range
	DryRun bool // only compare
	// Found is called for each key that differs, before any key is changed. It must not be nil.
	Found func(key string, kind diff.Kind)
	// MissingOnly leaves the keys that exist alone. Taken is then called for each found key that a client creates first.
	MissingOnly bool
	Taken       func(key string)
	// Progress gets the bytes that are read.
	Progress io.Writer
}

// RestoreRange compares the chain with the live data in a range, and undoes the differences in ordinary transactions.
// It returns the number of live keys that the range had. Unless it is a dry run, it reads the chain twice, so call [Chain.Spool] first.
func (c *Chain) RestoreRange(ctx context.Context, cl *client.Client, o RangeOptions) (live uint64, err error) {
	var index *diff.Index
	if err := c.WithContent(ctx, o.Progress, func(b kv.BackupFiles) (err error) {
		index, err = diff.Open(b, o.Keys, time.Now())
		return err
	}); err != nil {
		return 0, err
	}
	defer index.Close()
	index.MissingOnly = o.MissingOnly
	s, err := cl.Scan(ctx, o.Keys, client.ScanOptions{})
	if err != nil {
		return 0, err
	}
	defer s.Close()
	err = index.Compare(func() (*kv.Item, error) {
		if !s.Next(ctx) {
			return nil, s.Err()
		}
		live++
		return new(s.Item()), nil
	}, o.Found)
	if err != nil || o.DryRun {
		return live, err
	}
	err = c.WithContent(ctx, o.Progress, func(b kv.BackupFiles) error {
		if o.MissingOnly {
			return addMissing(ctx, cl, index.Changes(ctx, b), o.Taken)
		}
		return load(ctx, cl, index, b)
	})
	if errors.As(err, new(*fileError)) {
		err = fmt.Errorf("%w; some keys may be restored already, so run the command again", err)
	}
	return live, err
}

// load applies the changes that make the live data equal to the backup.
func load(ctx context.Context, cl *client.Client, index *diff.Index, b kv.Backup) error {
	_, err := cl.LoadChanges(ctx, func(yield func(client.Change, error) bool) {
		for c, err := range index.Changes(ctx, b) {
			if !yield(client.Change{Item: c.Item, Delete: c.Delete}, err) {
				return
			}
		}
	})
	return err
}
