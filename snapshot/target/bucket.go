package target

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// bucket is a Target under a key prefix in an S3 bucket.
type bucket struct {
	name, prefix string
	partBytes    uint64
	settings     *settings
	encryption   encrypt.ServerSide // nil leaves it to the bucket
	transport    *http.Transport
	provider     *provider
	creds        *credentials.Credentials
	client       atomic.Pointer[regionClient]
}

// regionClient is a client that signs for one region. If region is "", the client asks the server for it.
type regionClient struct {
	*minio.Core
	region string
}

func openBucket(name, prefix string, getenv func(string) string) (Target, error) {
	if err := s3utils.CheckValidBucketName(name); err != nil {
		// The error omits the name, because it may contain credentials.
		return nil, fmt.Errorf("the address does not name a bucket (%w); write s3://BUCKET/PREFIX", err)
	}
	t := &bucket{name: name, prefix: prefix, partBytes: partBytes}
	if err := t.configure(getenv); err != nil {
		return nil, fmt.Errorf("bucket %q: %w", name, err)
	}
	return t, nil
}

func (t *bucket) configure(getenv func(string) string) (err error) {
	if t.transport, err = minio.DefaultTransport(true); err != nil { // STS may need TLS even if the bucket does not
		return err
	}
	t.transport.DialContext = withIdleTimeout(t.transport.DialContext)
	system, _ := x509.SystemCertPool() // after an error it is nil
	if t.transport.TLSClientConfig.RootCAs, err = roots(system); err != nil {
		return err
	}
	if t.settings, err = loadSettings(getenv, t.transport); err != nil {
		return err
	}
	if _, err := t.settings.endpoint("s3"); err != nil { // report a wrong address before missing credentials
		return err
	}
	t.encryption, err = t.settings.encryption()
	if err != nil {
		return err
	}
	if err := t.settings.addAuthorities(); err != nil {
		return err
	}
	if t.provider, err = newProvider(t.settings); err != nil {
		return err
	}
	t.creds = credentials.New(t.provider)
	return t.useRegion(t.settings.region)
}

func (t *bucket) useRegion(region string) error {
	u, err := t.settings.s3Endpoint(region)
	if err != nil {
		return err
	}
	options := &minio.Options{Transport: t.transport, Creds: t.creds, Secure: u.Scheme == "https", Region: region}
	core, err := minio.NewCore(u.Host, options)
	if err != nil {
		return err
	}
	core.SetS3EnableDualstack(!t.settings.ipv4Only)
	t.client.Store(&regionClient{core, region})
	return nil
}

// do calls request. It calls it once more if the server names another region, or rejects credentials that may have been
// replaced. The configured region is often the user's default rather than the bucket's, and a key may lack the permission
// to ask for the region.
func (t *bucket) do(ctx context.Context, request func(*minio.Core) error) error {
	c := t.client.Load()
	err := request(c.Core)
	e := minio.ToErrorResponse(err)
	moved := e.Region != "" && e.Region != c.region && t.useRegion(e.Region) == nil
	if rejectsKey(e.Code) {
		t.creds.Expire()
	} else if !moved {
		return err
	}
	return request(t.client.Load().Core)
}

func rejectsKey(code string) bool {
	return code == "InvalidAccessKeyId" || code == "SignatureDoesNotMatch" || code == "ExpiredToken" || code == "InvalidToken"
}

func (t *bucket) List(ctx context.Context, prefix string) (names []string, err error) {
	err = t.do(ctx, func(c *minio.Core) error {
		names = nil
		for o := range c.ListObjectsIter(ctx, t.name, minio.ListObjectsOptions{Prefix: t.prefix + prefix}) {
			if o.Err != nil {
				return o.Err
			}
			names = append(names, strings.TrimPrefix(o.Key, t.prefix))
		}
		return ctx.Err()
	})
	if err != nil {
		return nil, t.explain(ctx, err)
	}
	return names, nil
}

func (t *bucket) Size(ctx context.Context, name string) (int64, error) {
	var info minio.ObjectInfo
	err := t.do(ctx, func(c *minio.Core) (err error) {
		info, err = c.StatObject(ctx, t.name, t.prefix+name, minio.StatObjectOptions{})
		return err
	})
	return info.Size, t.explainFile(ctx, name, err)
}

func (t *bucket) Delete(ctx context.Context, name string) error {
	return t.explain(ctx, t.do(ctx, func(c *minio.Core) error {
		return c.RemoveObject(ctx, t.name, t.prefix+name, minio.RemoveObjectOptions{})
	}))
}

// explainFile adds the address of a file and advice to an error.
func (t *bucket) explainFile(ctx context.Context, name string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s%s/%s%s: %w", scheme, t.name, t.prefix, name, t.explain(ctx, err))
}

// explain adds advice to an error.
func (t *bucket) explain(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if cause := context.Cause(ctx); cause != nil {
		return fmt.Errorf("bucket %q: %w", t.name, cause)
	}
	switch e, _ := errors.AsType[minio.ErrorResponse](err); {
	case e.Code == minio.AccessDenied || rejectsKey(e.Code):
		return fmt.Errorf("bucket %q rejected the credentials: %w: check %s, "+
			"and that the key may list, read, write and delete", t.name, err, t.provider.source)
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return fmt.Errorf("%w: name the file of the server's certificate authority in AWS_CA_BUNDLE", err)
	case e.Code == minio.NoSuchBucket:
		return fmt.Errorf("bucket %q does not exist at %s: create it, or check AWS_REGION, AWS_ENDPOINT_URL_S3 "+
			"and AWS_ENDPOINT_URL: %w", t.name, t.client.Load().EndpointURL().Host, err)
	}
	return err
}
