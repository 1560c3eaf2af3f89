package client

import (
	"context"
	"io"
	"net/http"
	"net/url"

	"github.com/settkv/sett/kv"
)

// Backup requests a backup and returns the file, compressed with zstd. ctx and Config.Timeout bound only the start. The
// caller must read the file to its end and close it. If the backup is interrupted, Read fails and the file is
// incomplete. A Read fails if the node stops responding for about Config.Timeout, or sends nothing for five minutes. The next
// call then starts at another endpoint.
func (c *Client) Backup(ctx context.Context, q kv.BackupQuery) (io.ReadCloser, error) {
	r := request{method: http.MethodGet, path: "/v1/snapshot", query: url.Values{}, header: http.Header{"Accept-Encoding": {"zstd"}}, stream: true}
	setReadOptions(r.query, q.ReadOptions)
	if q.Since != 0 {
		r.query.Set("since", formatRevision(q.Since))
	}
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
