package backups

import (
	"context"
	"io"
)

// Detect passes the first file to detect, which returns a reader of the whole file and its finding. It reports false
// for a chain at a target, and for a file that can't be opened: the use of the chain reports that.
func (c *Chain) Detect(ctx context.Context, detect func(io.Reader) (io.Reader, bool)) bool {
	if c.Plan != nil {
		return false
	}
	first := &c.files[0]
	file, err := first.open(ctx)
	if err != nil {
		return false
	}
	whole, found := detect(file)
	if !first.once {
		_ = file.Close() // it was only read
		return found
	}
	first.open = func(context.Context) (io.ReadCloser, error) { return closingReader{whole, file.Close}, nil }
	return found
}

// Convert passes each file to add, and replaces the files by the backup that write writes whenever the chain is read.
// The files stay open until release is called. Call it also after an error.
func (c *Chain) Convert(
	ctx context.Context, add func(io.Reader) error, write func(context.Context, io.Writer) error,
) (release func(), _ error) {
	var opened []io.Closer
	release = func() {
		for _, file := range opened {
			_ = file.Close() // it was only read
		}
	}
	for _, f := range c.files {
		file, err := f.open(ctx)
		if err == nil {
			opened = append(opened, file)
			err = add(file)
		}
		if err != nil {
			return release, unreadable(f.name, err)
		}
	}
	open := func(ctx context.Context) (io.ReadCloser, error) {
		r, w := io.Pipe()
		ended := make(chan error)
		go func() { ended <- w.CloseWithError(write(ctx, w)) }()
		return closingReader{r, func() error {
			_ = r.Close() // it never fails
			return <-ended
		}}, nil
	}
	c.files = []backupFile{{name: c.files[0].name, open: open}}
	return release, nil
}

type closingReader struct {
	io.Reader
	release func() error
}

func (r closingReader) Close() error { return r.release() }
