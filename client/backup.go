package client

import (
	"context"
	"io"
	"net/http"

	"github.com/settkv/sett/kv"
)

// Backup requests a backup and returns the file, compressed with zstd. ctx and Config.Timeout bound only the start. The
// caller must read the file to its end and close it. If the backup is interrupted, Read fails and the file is
// incomplete. A Read fails if the node stops responding for about Config.Timeout, or sends nothing for five minutes. The next
// call then starts at another endpoint.
func (c *Client) Backup(ctx context.Context, q kv.BackupQuery) (io.ReadCloser, error) {
	r := readWith("/v1/snapshot", q.ReadOptions)
	r.header, r.stream, r.forwarded = http.Header{"Accept-Encoding": {"zstd"}}, true, false
	setParam(r.query, "since", q.Since, formatRevision)
	a, err := c.do(ctx, r)
	if err != nil {
		return nil, err
	}
	return &fileStream{c, a.stream}, nil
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
