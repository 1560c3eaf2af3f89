package remote

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore"
)

// verdictWait bounds the wait for the local check of bytes that a node has rejected. The check may block on a pipe.
const verdictWait = 5 * time.Second

// encoded is a source that is a backup of Sett already. Its bytes go unchanged, so the cluster reports their hash.
type encoded interface {
	WriteBackup(ctx context.Context, w io.Writer, use func(kv.Backup) error) error
}

// upload is the request that replaces all data.
type upload struct {
	client *client.Client
	source restore.Source
	plan   *restore.Plan
	access []kv.AccessChange
	// check is called when all keys are sent. The cluster switches only after it has returned nil.
	check func() error
}

func (u upload) send(ctx context.Context) (res kv.Restored, err error) {
	if u.plan.NoKeys {
		return kv.Restored{Revision: u.plan.To.Status.Revision}, nil
	}
	reading, cancel := context.WithCancel(ctx)
	defer cancel()
	body, w := io.Pipe()
	defer context.AfterFunc(reading, func() { _ = w.CloseWithError(reading.Err()) })()
	written := make(chan error, 1)
	// The plan has raised the objections and checked the protection, and knows more than the node.
	o := client.RestoreOptions{KeepRevisions: u.plan.KeepRevisions, KeysOnly: true, Force: true}
	go func() {
		err := u.write(reading, w)
		written <- err
		_ = w.CloseWithError(err)
	}()
	// The request starts with the first byte. A wrong secret then does not occupy the cluster's only restore.
	buffered := bufio.NewReaderSize(body, 64<<10)
	_, err = buffered.Peek(1)
	if err == nil {
		res, _, err = u.client.RestoreWithAccess(ctx, buffered, o, u.access) // the plan has the same warnings
	}
	_ = body.Close() // it never fails
	switch local := u.await(written, err, cancel); {
	case err == nil || local == nil || ctx.Err() != nil:
	case restore.IsUnreadable(local) && (errors.Is(err, local) || errors.Is(err, kv.ErrInvalidArgument)):
		if u.plan.From.Format == format.Etcd {
			return res, fmt.Errorf("%w; no key was imported, and no user", local)
		}
		return res, fmt.Errorf("nothing was restored, because the backup cannot be read: %w", local)
	case errors.Is(err, local): // the client has blamed the backup
		return res, local
	}
	return res, restore.BadData(err)
}

// await returns the result of write, after the request has ended with err. Only the files of Sett can block on a pipe;
// any other source must not be closed while it is read.
func (u upload) await(written <-chan error, err error, cancel func()) error {
	_, blocks := u.source.(encoded)
	switch {
	case err == nil || len(written) > 0:
		return <-written
	case !blocks:
		cancel()
		return <-written
	case !errors.Is(err, kv.ErrInvalidArgument):
		return nil
	}
	select {
	case local := <-written:
		return local
	case <-time.After(verdictWait):
		return nil
	}
}

func (u upload) write(ctx context.Context, w io.Writer) (err error) {
	if files, ok := u.source.(encoded); ok {
		err = files.WriteBackup(ctx, w, func(b kv.Backup) error {
			for b.Next() {
			}
			return b.Err()
		})
	} else {
		write := backup.Write
		if u.plan.From.Format == format.Etcd { // a move often crosses sites, while its clients wait
			write = backup.WriteCompressed
		}
		err = u.source.Read(ctx, func(b kv.Backup) error {
			_, err := write(w, b)
			return err
		})
	}
	if err != nil {
		return err
	}
	if _, err := w.Write(nil); err != nil { // on a pipe, this waits until the request has taken all bytes
		return err
	}
	return u.check()
}
