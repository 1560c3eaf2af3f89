package target

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/minio/minio-go/v7"
)

// maxResumes bounds the consecutive requests of a download that yield no byte. The S3 client also retries each of them
// for some seconds if it gets no response.
const maxResumes = 5

var errReplaced = errors.New("the file was replaced during the download; try again")

func (t *bucket) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	ctx, cancel := context.WithCancel(ctx)
	d := &download{ctx: ctx, cancel: cancel, t: t, name: name}
	if err := d.request(); err != nil {
		defer cancel()
		return nil, t.explainFile(ctx, name, err)
	}
	return d, nil
}

// download reads an object. If the connection breaks, it requests the rest of the same object.
type download struct {
	ctx    context.Context //nolint:containedctx // io.Reader has no parameter for it
	cancel context.CancelFunc
	t      *bucket
	name   string
	body   io.ReadCloser // nil after a failure
	etag   string
	size   int64 // -1 if the server does not tell
	offset int64
	err    error
}

// request requests the object from d.offset on.
func (d *download) request() error {
	var opts minio.GetObjectOptions
	if d.offset > 0 {
		opts.Set("Range", fmt.Sprintf("bytes=%d-", d.offset))
		if d.etag != "" {
			opts.Set("If-Match", `"`+d.etag+`"`)
		}
	}
	var body io.ReadCloser
	var info minio.ObjectInfo
	var header http.Header
	err := d.t.do(d.ctx, func(c *minio.Core) (err error) {
		body, info, header, err = c.GetObject(d.ctx, d.t.name, d.t.prefix+d.name, opts)
		return err
	})
	switch {
	case minio.ToErrorResponse(err).StatusCode == http.StatusPreconditionFailed:
		return errReplaced
	case err != nil:
		return err
	case d.offset == 0:
		d.etag, d.size = info.ETag, info.Size
	case info.ETag != d.etag: // the server ignores If-Match
		err = errReplaced
	case header.Get("Content-Range") == "": // the server ignores Range
		_, err = io.CopyN(io.Discard, body, d.offset)
	case !strings.HasPrefix(header.Get("Content-Range"), fmt.Sprintf("bytes %d-", d.offset)):
		err = fmt.Errorf("the server sent the range %q", header.Get("Content-Range"))
	}
	if err != nil {
		_ = body.Close() // report the first error
		return err
	}
	d.body = body
	return nil
}

func (d *download) Read(p []byte) (int, error) {
	if d.err != nil || len(p) == 0 {
		return 0, d.err
	}
	n, err := d.read(p)
	if err != nil {
		pause := backoff.NewExponentialBackOff()
		pause.InitialInterval, pause.Multiplier = 20*time.Millisecond, 3
		n, err = backoff.Retry(d.ctx, func() (int, error) { return d.read(p) }, backoff.WithBackOff(pause), backoff.WithMaxTries(maxResumes))
	}
	if err != nil {
		// The error is not wrapped, because readers take io.ErrUnexpectedEOF for a truncated file.
		d.err = fmt.Errorf("the download failed after %d bytes: %s", d.offset, d.t.explain(d.ctx, err).Error())
	}
	if n > 0 {
		return n, nil
	}
	return 0, d.err
}

// read makes one attempt to read. It returns an error only if it got no byte. At the end of the object it sets d.err.
func (d *download) read(p []byte) (int, error) {
	if d.body == nil {
		if err := d.request(); errors.Is(err, errReplaced) || minio.ToErrorResponse(err).StatusCode/100 == 4 {
			return 0, backoff.Permanent(err)
		} else if err != nil {
			return 0, err
		}
	}
	n, err := d.body.Read(p)
	d.offset += int64(n)
	if err == nil {
		return n, nil
	}
	_ = d.body.Close() // the result of Read counts
	d.body = nil
	if d.offset == d.size || d.size < 0 && errors.Is(err, io.EOF) {
		d.err = io.EOF
	}
	if n > 0 || d.err != nil {
		return n, nil //nolint:nilerr // the next Read resumes the download, or reports its end
	}
	return 0, err
}

// Close ends the request. It may be called during a Read.
func (d *download) Close() error {
	d.cancel()
	return nil
}
