package settsource

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strconv"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/manifest"
	"github.com/settkv/sett/kv"
)

const (
	// slowFactor lengthens the silence for a node that may wait for memory, or for other nodes.
	slowFactor = 8
	// maxFileBytes bounds the memory of a file that is read as a whole. It is above what a transaction can write, and
	// entryBytes is the memory of an entry without its texts.
	maxFileBytes = 128 << 20
	entryBytes   = 160
	// bufferBytes is the size of a buffer that backup.NewPartReader uses instead of allocating one.
	bufferBytes = 64 << 10
)

// files reads the files of a response. It implements kv.BackupFiles for the current one.
type files struct {
	*backup.Reader
	manifest  *manifest.Manifest
	response  *response
	all, file *bufio.Reader
}

// get requests a part, and opens its first file. The caller must close the result.
func (l *link) get(ctx context.Context, q role.Query) (*files, error) {
	r := request{method: http.MethodGet, path: role.DataPath, patience: l.silence, pause: l.silence, query: url.Values{
		"part":     {string(q.Part)},
		"revision": {strconv.FormatUint(uint64(q.Revision), 10)},
		"known":    {strconv.FormatUint(q.Known, 10)},
	}}
	if q.Part == role.PartKeys || q.Part == role.PartCopy || q.Part == role.PartDigests {
		r.pause *= slowFactor
	}
	res, err := l.send(ctx, r)
	if err != nil {
		return nil, err
	}
	var plain io.Reader = res
	if q.Part.Long() {
		plain, err = backup.Unwrap(res, nil)
	}
	f := &files{response: res, all: bufio.NewReader(plain), file: bufio.NewReaderSize(nil, bufferBytes)}
	if err == nil {
		err = f.open()
	}
	if err != nil {
		res.Close()
		return nil, res.broken(err)
	}
	return f, nil
}

func (f *files) open() (err error) {
	f.file.Reset(httputil.NewChunkedReader(f.all))
	f.manifest, err = manifest.Read(f.file)
	if err == nil {
		err = f.manifest.ReadAuthors(f.file)
	}
	if err == nil {
		f.Reader, err = backup.NewPartReader(f.file)
	}
	return err
}

// nextFile opens the next file, and reports whether there is one. The current one must have been read to its end.
func (f *files) nextFile() (bool, error) {
	_, err := f.all.Peek(1)
	if errors.Is(err, io.EOF) {
		return false, nil
	}
	if err == nil {
		err = f.open()
	}
	return err == nil, f.response.broken(err)
}

// entries reads the current file, and verifies its checksum.
func (f *files) entries() (list []kv.BackupEntry, err error) {
	for size := 0; f.Next(); {
		e := *f.Entry()
		size += entryBytes + len(e.Item.Key) + len(e.Item.Value) + len(e.Item.ContentType) + len(e.LeaseOwner)
		if size > maxFileBytes {
			return nil, fmt.Errorf("%w: revision %d is too big to be replayed", role.ErrGap, e.Item.ModRevision)
		}
		e.Item.Value = bytes.Clone(e.Item.Value)
		list = append(list, e)
	}
	return list, f.Err()
}

func (f *files) Err() error { return f.response.broken(f.Reader.Err()) }
func (f *files) Close()     { f.response.Close() }

// each calls do for each file of a part. It reads the response to its end, so that the connection can be used again.
func (l *link) each(ctx context.Context, q role.Query, do func(*files) error) error {
	f, err := l.get(ctx, q)
	if err != nil {
		return err
	}
	defer f.Close()
	for more := true; more; more, err = f.nextFile() {
		if err := do(f); err != nil {
			return err
		}
	}
	return err
}

// describe reads a part that has no entries.
func (l *link) describe(ctx context.Context, q role.Query) (h kv.BackupHeader, m *manifest.Manifest, err error) {
	err = l.each(ctx, q, func(f *files) error {
		h, m = f.Header(), f.manifest
		_, err := f.entries()
		return err
	})
	return h, m, err
}
