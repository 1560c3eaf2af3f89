package client

import (
	"context"
	"io"
	"net/http"
	"strconv"

	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
)

// Backup requests a backup and returns the file, compressed with zstd. ctx and Config.Timeout bound only the start. The
// caller must read the file to its end and close it. If the backup is interrupted, Read fails and the file is
// incomplete. A Read fails if the node stops responding for about Config.Timeout, or sends nothing for five minutes. The next
// call then starts at another endpoint.
func (c *Client) Backup(ctx context.Context, q kv.BackupQuery) (io.ReadCloser, error) {
	r := readWith("/v1/snapshot", q.ReadOptions)
	r.header, r.stream, r.forwarded = http.Header{"Accept-Encoding": {"zstd"}}, true, false
	r.header.Set(headerLevel, strconv.Itoa(feature.Highest))
	setParam(r.query, "since", q.Since, formatRevision)
	setParam(r.query, "replaced", q.Replaced, formatRevision)
	a, err := c.do(ctx, r)
	if err != nil {
		return nil, err
	}
	return &fileStream{c, a.stream}, nil
}

// EtcdSnapshot describes a snapshot in etcd's format.
type EtcdSnapshot struct {
	// File is read like the result of Backup. The caller must close it.
	File     io.ReadCloser
	Revision kv.Revision
	// Notes say what etcd can't hold and what became of it, in a sentence each.
	Notes []string
}

// EtcdSnapshot requests a snapshot of the newest revision, from which etcdutl restores a cluster of etcd. It returns once a node
// has read all data. ctx bounds that wait; Config.Timeout does not.
func (c *Client) EtcdSnapshot(ctx context.Context) (EtcdSnapshot, error) {
	return c.EtcdSnapshotAt(ctx, kv.Linearizable)
}

// EtcdSnapshotAt is EtcdSnapshot at a level of consistency. With kv.Stale it needs no quorum, and the snapshot may lack
// the writes that the responding node has not applied.
func (c *Client) EtcdSnapshotAt(ctx context.Context, level kv.Consistency) (EtcdSnapshot, error) {
	if _, err := c.Cluster(ctx); err != nil { // the next request would retry without a limit
		return EtcdSnapshot{}, err
	}
	r := readWith("/v1/snapshot/etcd", kv.ReadOptions{Consistency: level})
	r.stream, r.untimed, r.waits = true, true, true
	a, err := c.doUnbounded(ctx, r)
	if err != nil {
		return EtcdSnapshot{}, err
	}
	return EtcdSnapshot{File: &fileStream{c, a.stream}, Revision: revisionOf(a), Notes: a.header.Values("Sett-Note")}, nil
}

// fileStream reads the body of a response that has no lines.
type fileStream struct {
	c *Client
	s *lineStream
}

func (f *fileStream) Read(p []byte) (int, error) {
	n, err := f.s.body.Read(p)
	if err != nil && err != io.EOF { //nolint:errorlint // io.Reader returns it bare
		f.c.forget(f.s.index)
		err = f.s.broken(err)
	}
	return n, err
}

func (f *fileStream) Close() error {
	f.s.close()
	return nil
}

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
	// KeysOnly restores the backup of a cluster that required tokens into one that requires none, where every client
	// can read the data. Without it, that restore fails with kv.ErrConflict.
	KeysOnly bool
	// Force restores although that ends the undo of an earlier restore, or although the backup is of a cluster that never
	// had a key and this one has some. Without it, such a restore fails with kv.ErrConflict.
	Force bool
}

// RestoreWith is Restore with options.
func (c *Client) RestoreWith(ctx context.Context, r io.Reader, o RestoreOptions) (kv.Restored, error) {
	res, _, err := c.RestoreWithAccess(ctx, r, o, nil)
	return res, err
}
