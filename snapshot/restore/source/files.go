package source

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strings"

	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/internal/storage/scratch"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/snapshot/restore"
	"github.com/settkv/sett/snapshot/target"
)

// findFiles checks that the files exist, and opens none.
func (o *opener) findFiles(ctx context.Context) (files []restore.File, err error) {
	buckets := map[string]target.Target{} // files under one prefix fetch credentials once
	for _, address := range o.Addresses {
		var f restore.File
		switch {
		case address == input.Stdin:
			f, err = o.standardInput()
		case target.Remote(address):
			f, err = findObject(ctx, address, buckets)
		default:
			f, err = o.findLocal(address)
		}
		if err != nil {
			return nil, err
		}
		files = append(files, f)
	}
	return files, nil
}

func (o *opener) standardInput() (restore.File, error) {
	r, err := o.Stdin()
	f := restore.File{Name: "standard input", Once: true, Open: opened(r)}
	if file, ok := r.(*os.File); ok { // a redirected file needs no copy
		info, noInfo := file.Stat()
		offset, noOffset := file.Seek(0, io.SeekCurrent)
		if noInfo == nil && noOffset == nil && info.Mode().IsRegular() {
			f.Once, f.Open = false, sectionOf(file, offset, info.Size())
		}
	}
	return f, err
}

func findObject(ctx context.Context, address string, buckets map[string]target.Target) (restore.File, error) {
	prefix, name := path.Split(address)
	if buckets[prefix] == nil || name == "" {
		t, _, err := target.Locate(address, os.Getenv)
		if err != nil {
			return restore.File{}, err
		}
		buckets[prefix] = t
	}
	t := buckets[prefix]
	_, err := t.Size(ctx, name)
	open := func(ctx context.Context) (io.ReadCloser, error) { return t.Open(ctx, name) }
	return restore.File{Name: input.Printable(address), Open: open}, err
}

func (o *opener) findLocal(address string) (restore.File, error) {
	f := restore.File{Name: input.Printable(address)}
	expanded, err := input.Path(address)
	if err != nil {
		return f, o.wrongAddress(fmt.Sprintf("bad file name %q: %v", address, err))
	}
	info, err := os.Stat(expanded)
	switch {
	case err != nil && strings.Contains(address, "://"):
		_, unknown := target.Open(address, os.Getenv) // it names the addresses that work
		return f, cmp.Or(unknown, err)
	case err != nil:
		return f, err
	case info.IsDir():
		return f, o.wrongAddress(fmt.Sprintf("%s is a directory; name the file in it, as sett snapshot list %[1]s "+
			"shows them, or the directory with Badger's MANIFEST", f.Name))
	case !info.Mode().IsRegular():
		f.Once, f.Open = true, func(context.Context) (io.ReadCloser, error) { return os.Open(expanded) }
		return f, nil
	}
	f.Path, f.Open = expanded, func(context.Context) (io.ReadCloser, error) { return openRegular(expanded) }
	return f, nil
}

func openRegular(name string) (io.ReadCloser, error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	info, err := file.Stat()
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return restore.Section{SectionReader: io.NewSectionReader(file, 0, info.Size()), Closer: file}, nil
}

// detect returns the format of f. A pipe stays open, and begins again with the bytes that were read.
func (o *opener) detect(ctx context.Context, f *restore.File) (format.Kind, error) {
	r, err := f.Open(ctx)
	if err != nil {
		return format.Unknown, err
	}
	kind, whole := format.Detect(r)
	if !f.Once {
		return kind, r.Close()
	}
	o.held, f.Open = append(o.held, r), opened(whole)
	return kind, nil
}

// readBeginning lets src describe the header and the setup of its first file. A pipe begins again afterwards.
func readBeginning(ctx context.Context, src restore.Source, first *restore.File) error {
	if first.Once {
		r, err := first.Open(ctx)
		if err != nil {
			return err
		}
		var head bytes.Buffer
		first.Open = opened(io.TeeReader(r, &head))
		defer func() { first.Open = opened(io.MultiReader(&head, r)) }()
	}
	return src.Read(ctx, func(kv.Backup) error { return nil })
}

// copyPipes replaces the files that can be read only once by temporary copies.
func (o *opener) copyPipes(ctx context.Context, files []restore.File) error {
	for i := range files {
		if f := &files[i]; f.Once {
			if err := o.copyPipe(ctx, f); err != nil {
				return fmt.Errorf("copy %s to TMPDIR, because it is read twice: %w", f.Name, err)
			}
		}
	}
	return nil
}

func (o *opener) copyPipe(ctx context.Context, f *restore.File) error {
	temp, err := scratch.Open("")
	if err != nil {
		return err
	}
	o.held = append(o.held, temp)
	r, err := f.Open(ctx)
	if err != nil {
		return err
	}
	size, err := io.Copy(temp, r)
	f.Once, f.Open = false, sectionOf(temp, 0, size)
	return errors.Join(err, r.Close())
}

func (o *opener) closeFiles() {
	for _, f := range o.held {
		_ = f.Close() // nobody reads it again
	}
}

type openFunc = func(context.Context) (io.ReadCloser, error)

func opened(r io.Reader) openFunc {
	return func(context.Context) (io.ReadCloser, error) { return io.NopCloser(r), nil }
}

func sectionOf(r io.ReaderAt, start, end int64) openFunc {
	return func(context.Context) (io.ReadCloser, error) {
		return restore.Section{SectionReader: io.NewSectionReader(r, start, end-start), Closer: io.NopCloser(nil)}, nil
	}
}
