package target

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/minio/minio-go/v7"
)

const (
	// partBytes is the part size of a multipart upload, and its memory use. With maxParts, a file can have 156 GiB.
	partBytes = 16 << 20
	maxParts  = 10000
	// smallBytes is the size up to which a file takes only the memory that it needs.
	smallBytes = 1 << 20
	// abortTimeout bounds the attempts to discard the parts of a failed upload.
	abortTimeout = time.Minute
)

// Put sends a file of one part in one request, because providers bill each request. It sends the parts of a bigger one
// itself: for Google Cloud Storage, minio-go would use one request, which it can neither checksum nor retry.
func (t *bucket) Put(ctx context.Context, name string, write func(io.Writer) error) error {
	u := &upload{ctx: ctx, t: t, key: t.prefix + name}
	err := write(u)
	switch {
	case u.err != nil:
		err = u.err
	case err != nil:
		err = fmt.Errorf("write the file: %w", err)
	default:
		err = u.complete()
	}
	if err != nil && u.id != "" {
		u.abort()
	}
	if minio.ToErrorResponse(err).Code == minio.AccessDenied {
		return fmt.Errorf("%w; if the bucket's policy demands server-side encryption, check %s",
			t.explain(ctx, err), encryptionVariable)
	}
	return t.explainFile(ctx, name, err)
}

// upload is a file on its way to a bucket. It has an id once it has become a multipart upload.
type upload struct {
	ctx     context.Context //nolint:containedctx // io.Writer has no parameter for it
	t       *bucket
	key, id string
	part    []byte // not sent yet
	sent    []minio.CompletePart
	err     error // the first one
}

func (u *upload) Write(p []byte) (n int, err error) {
	for n < len(p) && u.err == nil {
		if u.err = u.ctx.Err(); u.err == nil && len(u.part) == int(u.t.partBytes) {
			u.err = u.send()
			continue
		}
		m := min(len(p)-n, int(u.t.partBytes)-len(u.part))
		if len(u.part)+m > smallBytes {
			u.part = slices.Grow(u.part, int(u.t.partBytes)-len(u.part))
		}
		u.part = append(u.part, p[n:n+m]...)
		n += m
	}
	return n, u.err
}

// checksum returns the Content-MD5 of the buffered part. A bucket with object lock requires it.
func (u *upload) checksum() string {
	sum := md5.Sum(u.part)
	return base64.StdEncoding.EncodeToString(sum[:])
}

// sendWhole uploads the buffered part as the whole file.
func (u *upload) sendWhole() error {
	opts := minio.PutObjectOptions{ServerSideEncryption: u.t.encryption, DisableContentSha256: true}
	return u.t.do(u.ctx, func(c *minio.Core) error {
		body := bytes.NewReader(u.part)
		_, err := c.PutObject(u.ctx, u.t.name, u.key, body, body.Size(), u.checksum(), "", opts)
		return err
	})
}

// begin starts a multipart upload.
func (u *upload) begin() error {
	opts := minio.PutObjectOptions{ServerSideEncryption: u.t.encryption}
	return u.t.do(u.ctx, func(c *minio.Core) (err error) {
		u.id, err = c.NewMultipartUpload(u.ctx, u.t.name, u.key, opts)
		return err
	})
}

// send uploads the buffered part.
func (u *upload) send() error {
	if len(u.sent) == maxParts {
		return fmt.Errorf("the file exceeds %d GiB, the limit in a bucket; save it in a directory", maxParts*u.t.partBytes>>30)
	}
	if u.id == "" {
		err := u.begin()
		if err != nil {
			return err
		}
	}
	opts := minio.PutObjectPartOptions{
		Md5Base64:            u.checksum(),
		DisableContentSha256: true, // over plain HTTP it needs signed chunks, which not all servers support
	}
	return u.t.do(u.ctx, func(c *minio.Core) error {
		number := len(u.sent) + 1
		p, err := c.PutObjectPart(u.ctx, u.t.name, u.key, u.id, number, bytes.NewReader(u.part), int64(len(u.part)), opts)
		if err == nil {
			u.sent, u.part = append(u.sent, minio.CompletePart{PartNumber: number, ETag: p.ETag}), u.part[:0]
		}
		return err
	})
}

// complete sends the last part and makes the file visible.
func (u *upload) complete() error {
	if u.id == "" {
		return u.sendWhole()
	}
	if err := u.send(); err != nil {
		return err
	}
	return u.t.do(u.ctx, func(c *minio.Core) error {
		_, err := c.CompleteMultipartUpload(u.ctx, u.t.name, u.key, u.id, u.sent, minio.PutObjectOptions{})
		return err
	})
}

// abort discards the parts. It stops waiting for the server when the upload's context is done.
func (u *upload) abort() {
	waiting, done := context.WithCancel(u.ctx)
	go func() {
		defer done()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(u.ctx), abortTimeout)
		defer cancel()
		_ = u.t.client.Load().AbortMultipartUpload(ctx, u.t.name, u.key, u.id) // the bucket's lifecycle rule is the fallback
	}()
	<-waiting.Done()
}
