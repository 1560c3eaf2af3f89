package target

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// partBytes is the part size of a multipart upload, and its memory use. S3 allows 10,000 parts, so a file can have 156 GiB.
const partBytes = 16 << 20

// bucket is a Target under a key prefix in an S3 bucket.
type bucket struct {
	client       *minio.Client
	name, prefix string
	partBytes    uint64
}

func openBucket(name, prefix string, getenv func(string) string) (Target, error) {
	if err := s3utils.CheckValidBucketName(name); err != nil {
		// The error omits the name, because it may contain credentials.
		return nil, fmt.Errorf("the address does not name a bucket (%w); write s3://BUCKET/PREFIX", err)
	}
	key, secret := getenv("AWS_ACCESS_KEY_ID"), getenv("AWS_SECRET_ACCESS_KEY")
	if key == "" || secret == "" {
		return nil, fmt.Errorf("bucket %q needs credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the environment", name)
	}
	server := cmp.Or(getenv("AWS_ENDPOINT_URL"), "https://s3.amazonaws.com")
	u, err := url.Parse(server)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || strings.Trim(u.Path, "/") != "" || u.User != nil {
		return nil, errors.New("AWS_ENDPOINT_URL is not the address of a server; write it like https://s3.example.com:9000")
	}
	transport, err := minio.DefaultTransport(u.Scheme == "https")
	if err != nil {
		return nil, fmt.Errorf("use bucket %q: %w", name, err)
	}
	transport.DialContext = withIdleTimeout(transport.DialContext)
	if u.Scheme == "https" {
		system, _ := x509.SystemCertPool() // after an error it is nil
		if transport.TLSClientConfig.RootCAs, err = roots(system); err != nil {
			return nil, err
		}
	}
	client, err := minio.New(u.Host, &minio.Options{
		Transport: transport,
		Creds:     credentials.NewStaticV4(key, secret, getenv("AWS_SESSION_TOKEN")), Secure: u.Scheme == "https", Region: getenv("AWS_REGION"),
	})
	if err != nil {
		return nil, fmt.Errorf("use bucket %q: %w", name, err)
	}
	return &bucket{client: client, name: name, prefix: prefix, partBytes: partBytes}, nil
}

func (t *bucket) Put(ctx context.Context, name string, write func(io.Writer) error) error {
	r, w := io.Pipe()
	defer context.AfterFunc(ctx, func() { _ = r.CloseWithError(context.Cause(ctx)) })()
	sent := make(chan error, 1)
	go func() {
		// After an error the client aborts the multipart upload. It retries that for up to a minute, even after ctx
		// is done; Put does not wait for it then.
		_, err := t.client.PutObject(ctx, t.name, t.prefix+name, r, -1, minio.PutObjectOptions{
			PartSize: t.partBytes, SendContentMd5: true,
			DisableContentSha256: true, // over plain HTTP it needs signed chunks, which not all servers support
		})
		_ = r.CloseWithError(cmp.Or(err, io.ErrClosedPipe))
		sent <- err
	}()
	err := write(w)
	if err != nil {
		// The client treats some errors of package io as the end of the file, unless they are wrapped.
		err = fmt.Errorf("write the file: %w", err)
	}
	_ = w.CloseWithError(err)
	select {
	case err = <-sent:
	case <-ctx.Done():
		err = ctx.Err()
	}
	return t.explain(ctx, err)
}

func (t *bucket) List(ctx context.Context, prefix string) ([]string, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var names []string
	for o := range t.client.ListObjects(ctx, t.name, minio.ListObjectsOptions{Prefix: t.prefix + prefix}) {
		if o.Err != nil {
			return nil, t.explain(ctx, o.Err)
		}
		names = append(names, strings.TrimPrefix(o.Key, t.prefix))
	}
	return names, t.explain(ctx, ctx.Err())
}

func (t *bucket) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	o, err := t.client.GetObject(ctx, t.name, t.prefix+name, minio.GetObjectOptions{})
	if err != nil {
		return nil, t.explain(ctx, err)
	}
	if _, err := o.Stat(); err != nil { // GetObject sends no request
		return nil, errors.Join(fmt.Errorf("%s%s/%s%s: %w", scheme, t.name, t.prefix, name, t.explain(ctx, err)), o.Close())
	}
	return o, nil
}

func (t *bucket) Delete(ctx context.Context, name string) error {
	return t.explain(ctx, t.client.RemoveObject(ctx, t.name, t.prefix+name, minio.RemoveObjectOptions{}))
}

// explain adds advice to an error.
func (t *bucket) explain(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if cause := context.Cause(ctx); cause != nil {
		return fmt.Errorf("bucket %q: %w", t.name, cause)
	}
	switch minio.ToErrorResponse(err).Code {
	case minio.AccessDenied, "InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken", "InvalidToken":
		return fmt.Errorf("bucket %q rejected the credentials: %w: check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and that the key may list, read, write and delete", t.name, err)
	case minio.NoSuchBucket:
		return fmt.Errorf("bucket %q does not exist: create it, or check AWS_REGION and AWS_ENDPOINT_URL: %w", t.name, err)
	}
	return err
}
