package archive

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/internal/manifest"
)

// A day has thousands of small journals, so readAhead of them are opened at a time, with their first aheadBytes.
const (
	readAhead  = 16
	aheadBytes = 64 << 10
)

// FileError is an error in one file of a target.
type FileError struct {
	Name string
	Err  error
}

func (e *FileError) Error() string { return e.Name + ": " + e.Err.Error() }
func (e *FileError) Unwrap() error { return e.Err }

// Read begins to read the file from r, and checks that it is the one that its name describes. A full backup of an older version
// has no manifest, and gets one with the time of its header.
func (f File) Read(r io.Reader, secret *backup.Secret) (b *backup.Reader, m *manifest.Manifest, err error) {
	plain, err := backup.UnwrapManifests(r, secret, func(found *manifest.Manifest) { m = found })
	if err == nil {
		b, err = backup.NewPartReader(plain)
	}
	if err != nil {
		return nil, nil, err
	}
	switch h := b.Header(); {
	case h.ClusterID != f.Cluster || h.Base != f.Base || f.Base != 0 && (h.Revision != f.Revision || m == nil || !m.Time.Equal(f.Time)):
		return nil, nil, errors.New("its content does not match its name")
	case m == nil:
		m = &manifest.Manifest{Time: h.CreatedAt}
	}
	return b, m, nil
}

// readHead returns the end and the manifest of a file.
func (a *Archive) readHead(ctx context.Context, f File) (Point, *manifest.Manifest, error) {
	r, err := a.Target.Open(ctx, f.Name())
	if err != nil {
		return Point{}, nil, &FileError{f.Name(), err}
	}
	defer r.Close()
	b, m, err := f.Read(r, a.secret)
	if err != nil {
		return Point{}, nil, &FileError{f.Name(), err}
	}
	return Point{b.Header().Revision, m.Time}, m, nil
}

// Journals returns the number of journals in the plan.
func (p *Plan) Journals() int { return len(p.parts) }

// WriteChanges writes the plain incremental backups that continue the plan's full backup. It verifies each journal to its end.
// After an error, the output is an incomplete chain that may look complete.
func (p *Plan) WriteChanges(ctx context.Context, w io.Writer) error {
	files := make([]File, len(p.parts))
	for i, part := range p.parts {
		files[i] = part.File
	}
	for i, d := range p.a.downloads(ctx, files) {
		part := p.parts[i]
		if d.err == nil {
			d.err = part.copy(w, d.buffered, p.a)
		}
		if d.close(); d.err != nil {
			return &FileError{part.Name(), d.err}
		}
	}
	return nil
}

// download is an open file, or the error of opening it.
type download struct {
	file     io.ReadCloser
	buffered *bufio.Reader
	err      error
}

func (d download) close() {
	if d.buffered != nil {
		_ = d.file.Close() // it was only read
	}
}

// downloads yields the index and the download of each file in order, while it opens the next ones. The caller closes
// each download that it gets.
func (a *Archive) downloads(ctx context.Context, files []File) iter.Seq2[int, download] {
	return func(yield func(int, download) bool) {
		ctx, cancel := context.WithCancel(ctx)
		var ahead []<-chan download
		defer func() {
			cancel()
			for _, next := range ahead {
				(<-next).close()
			}
		}()
		for i := range files {
			for _, later := range files[i+len(ahead) : min(i+readAhead, len(files))] {
				ahead = append(ahead, a.fetch(ctx, later))
			}
			d := <-ahead[0]
			ahead = ahead[1:]
			if !yield(i, d) {
				return
			}
		}
	}
}

func (a *Archive) fetch(ctx context.Context, f File) <-chan download {
	done := make(chan download, 1)
	go func() {
		var d download
		if d.file, d.err = a.Target.Open(ctx, f.Name()); d.err == nil {
			d.buffered = bufio.NewReaderSize(d.file, aheadBytes)
			if _, err := d.buffered.Peek(aheadBytes); !errors.Is(err, io.EOF) {
				d.err = err
			}
		}
		done <- d
	}()
	return done
}

// copy reads the part's journal from r, and writes its revisions to w.
func (p part) copy(w io.Writer, r io.Reader, a *Archive) error {
	b, m, err := p.Read(r, a.secret)
	if err != nil {
		return err
	}
	if !m.Continues(p.from.Revision, p.from.Time) {
		return fmt.Errorf("it continues another revision %d than the file before it, because the cluster was started from a copy of older data", p.from.Revision)
	}
	header := b.Header()
	header.Base, header.Revision = p.from.Revision, p.to
	_, err = backup.Write(w, a.corrected(p.File, excerpt{withHeader{b, header}}))
	return err
}

// excerpt has the entries of a backup that lie in the revisions of its header.
type excerpt struct{ withHeader }

func (e excerpt) Next() bool {
	for e.Backup.Next() {
		if rev := e.Entry().Item.ModRevision; e.header.Base < rev && rev <= e.header.Revision {
			return true
		}
	}
	return false
}
