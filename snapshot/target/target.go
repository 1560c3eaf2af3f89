package target

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
)

// Target stores files by name. A slash in a name separates directories, which exist as long as they have files. A Target is safe for concurrent use.
type Target interface {
	// Put stores the output of write as the file name, replacing any existing file. A partial file is never visible.
	Put(ctx context.Context, name string, write func(io.Writer) error) error
	// List returns the names that begin with prefix, sorted. It does not enter the directories below that of prefix.
	List(ctx context.Context, prefix string) ([]string, error)
	Open(ctx context.Context, name string) (io.ReadCloser, error)
	// Size returns the length of a file in bytes, without opening it. If the file is a directory, a pipe or a device,
	// the error matches [ErrNotRegular].
	Size(ctx context.Context, name string) (int64, error)
	Delete(ctx context.Context, name string) error
}

const scheme = "s3://"

// Open returns the target at address: a directory, which must exist when it is used, or s3://BUCKET/PREFIX. Open does not
// connect to it. getenv looks up environment variables. A bucket finds its endpoint, region and credentials as the AWS
// tools do, and refreshes the credentials; docs/run/backup.md lists the variables and files.
func Open(address string, getenv func(string) string) (Target, error) {
	if Remote(address) {
		bucket, prefix, _ := strings.Cut(address[len(scheme):], "/")
		if prefix = strings.Trim(prefix, "/"); prefix != "" {
			prefix += "/"
		}
		return openBucket(bucket, prefix, getenv)
	}
	if kind, _, ok := strings.Cut(address, "://"); ok {
		return nil, fmt.Errorf("backups cannot be stored at %s:// addresses; use a directory or s3://BUCKET/PREFIX, with AWS_ENDPOINT_URL_S3 for servers other than Amazon's", kind)
	}
	return directory(address), nil
}

// Locate returns the target that holds the file at address, and the file's name in it. address is a path or s3://BUCKET/KEY.
func Locate(address string, getenv func(string) string) (t Target, name string, err error) {
	if !Remote(address) {
		return directory(filepath.Dir(address)), filepath.Base(address), nil
	}
	i := strings.LastIndexByte(address, '/')
	if name = address[i+1:]; name == "" || i < len(scheme) {
		return nil, "", fmt.Errorf("%s does not name a file; write s3://BUCKET/KEY", address)
	}
	t, err = Open(address[:i], getenv)
	return t, name, err
}

// Remote reports whether address is in a bucket rather than a local path.
func Remote(address string) bool {
	return len(address) >= len(scheme) && strings.EqualFold(address[:len(scheme)], scheme)
}

// ErrNotRegular means that a name does not refer to a regular file.
var ErrNotRegular = errors.New("not a regular file")
