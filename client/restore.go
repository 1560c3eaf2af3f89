package client

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// Restore replaces all data of the cluster with a backup. r holds a full backup, followed by its incremental backups in
// order. The old data is served until the restore is complete, and stays if it fails. ctx bounds the whole restore, and
// Config.Timeout the time until a node accepts the backup. Restore fails if that node stops responding for about as long.
//
// Restore is not retried after a lost response, because writes may have followed it. If Restore returns early, one Read of
// r may still be in progress.
func (c *Client) Restore(ctx context.Context, r io.Reader) (kv.Restored, error) {
	return c.RestoreWith(ctx, r, RestoreOptions{})
}

// RestoreOptions are the options of RestoreWith.
type RestoreOptions struct {
	// KeepRevisions keeps the revisions of each key, and lets leases be renewed. The cluster continues at exactly the
	// backup's revision. The restore fails with kv.ErrConflict unless that is above the cluster's.
	KeepRevisions bool
}

// RestoreWith is Restore with options.
func (c *Client) RestoreWith(ctx context.Context, r io.Reader, o RestoreOptions) (kv.Restored, error) {
	put := request{method: http.MethodPut, path: "/v1/snapshot", header: http.Header{"Content-Type": {"application/octet-stream"}}}
	if o.KeepRevisions {
		put.query = url.Values{"keep_revisions": {"true"}}
	}
	u := newUpload(copyOf(r))
	a, err := c.send(ctx, u, &put)
	if cause := u.failed.Load(); err != nil && cause != nil {
		return kv.Restored{}, fmt.Errorf("nothing was restored, because the backup cannot be read: %w", *cause)
	}
	if err != nil {
		return kv.Restored{}, err
	}
	var f wire.Restored
	var res kv.Restored
	if err = wire.Unmarshal(a.body, &f); err == nil {
		res, err = f.Result()
	}
	if err != nil {
		return res, put.unreadable(a, err)
	}
	return res, nil
}
