package restore

import (
	"context"
	"errors"
	"io"
	"strings"

	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/kv"
)

// Source is data that can be brought into a cluster. It must not be used concurrently.
type Source interface {
	// Describe returns what is known so far. A Read to the end may add to it.
	Describe() Description
	// Read calls use with the entries. The last entry of a key counts, and Item.ModRevision tells the entries of one
	// key apart. If the source is unreadable, Read returns a *SourceError instead of use's error.
	//
	// Read may be repeated if Options.Rereads says so. A running etcd then gives its newer state.
	Read(ctx context.Context, use func(kv.Backup) error) error
	Close()
}

// Description has the facts about a source that a plan needs.
type Description struct {
	Format format.Kind
	// Header is that of the newest part that was read. Only Sett and etcd have revisions.
	Header kv.BackupHeader
	// Unread is set while only a Read to the end can tell the other fields.
	Unread bool
	// Prefix is not empty if the source is known to have only the keys with that prefix.
	Prefix string
	// Unmarked is set if the source has no end mark, so that a truncated one can pass for whole.
	Unmarked bool
	// MayLack says why the source may lack keys of its origin. It is empty if the source proves that it is whole.
	MayLack string
	// Doubts are objections: the source is probably not the data that the user means.
	Doubts Messages
	// HasJobs is set if a source that can be read again, and that a bulk load would send, may have jobs of queues.
	HasJobs bool
	// Leases is the number of etcd's leases.
	Leases int

	// Setup is nil if the source has only keys. SetupErr says why a setup can't be used.
	Setup    *Setup
	SetupErr error
	// Target is nil unless the source is a moment at a backup target.
	Target *Target
	// Newest is zero unless the user has named a directory of sett snapshot rolling.
	Newest Newest
}

// Newest is the backup that a directory stands for.
type Newest struct{ File, ClusterID string }

// protected reports whether the source's cluster is known to have required tokens.
func (d Description) protected() bool {
	return d.Header.RequiresTokens || d.Setup != nil && d.Setup.RequiresTokens
}

// Target describes the choice of a moment at a backup target.
type Target struct {
	Encrypted bool
	// Named is set if the user has named the cluster. Otherwise Successor may be the id of a later, restored one.
	Named     bool
	Successor string
	// Dated is set if the user has named a time or a revision.
	Dated bool
}

// SourceError says that a source is unreadable or corrupt. It wraps no cause, which could pass for a wrong argument.
type SourceError struct{ Name, Cause string }

func (e *SourceError) Error() string {
	if e.Name == "" {
		return e.Cause
	}
	return e.Name + ": " + e.Cause
}

// Unreadable returns the SourceError for a cause.
func Unreadable(name string, cause error) *SourceError {
	text := cause.Error()
	if e, ok := errors.AsType[*kv.Error](cause); ok && e.Msg != "" {
		text = strings.Replace(text, e.Error(), e.Msg, 1) // its code and outcome speak of a request
	}
	return &SourceError{name, strings.TrimPrefix(text, name+": ")}
}

// BadData returns an error in the content of a backup as a SourceError, and any other error as it is.
func BadData(err error) error {
	if errors.Is(err, kv.ErrInvalidArgument) {
		return Unreadable("", err)
	}
	return err
}

// IsUnreadable reports whether err is the fault of a source.
func IsUnreadable(err error) bool { return errors.As(err, new(*SourceError)) }

// File is an input of a source: a path, an object in a bucket, or standard input.
type File struct {
	Name string // for messages
	Path string // is empty unless the file is a regular one on this machine
	Open func(context.Context) (io.ReadCloser, error)
	Once bool // it is a pipe, which can't be opened again
}

// Section is the result of File.Open for a file that can be read at any offset.
type Section struct {
	*io.SectionReader
	io.Closer
}

// Stream is a Source whose reading has begun. It can be read once.
type Stream struct {
	Entries     kv.Backup
	Description func() Description
}

// Describe implements Source.
func (s Stream) Describe() Description { return s.Description() }

// Read implements Source.
func (s Stream) Read(_ context.Context, use func(kv.Backup) error) error { return use(s.Entries) }

// Close does nothing. The caller closes the entries.
func (Stream) Close() {}

// ReadAll reads a source to its end, which verifies it. It returns the number of entries that put a key of r.
func ReadAll(ctx context.Context, s Source, r kv.Range) (puts uint64, err error) {
	err = s.Read(ctx, func(b kv.Backup) error {
		for b.Next() {
			if err := ctx.Err(); err != nil {
				return err
			}
			if e := b.Entry(); !e.Deleted && e.Item.Key != "" && r.Contains(e.Item.Key) {
				puts++
			}
		}
		return b.Err()
	})
	return puts, err
}
