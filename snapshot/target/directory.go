package target

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/settkv/sett/internal/files"
)

// directory is a Target in the local directory with this path.
type directory string

func (t directory) path(name string) string { return filepath.Join(string(t), name) }

func (t directory) Put(ctx context.Context, name string, write func(io.Writer) error) error {
	if err := t.makeParents(name); err != nil {
		return t.explain(err)
	}
	return t.explain(files.Write(t.path(name), func(f *os.File) error {
		t.share(f)
		if err := write(contextWriter{ctx, files.WritingBack(f)}); err != nil {
			return err
		}
		return ctx.Err()
	}))
}

// makeParents durably creates the directories of name. It does not create the target, which may be a missing mount.
func (t directory) makeParents(name string) error {
	parent := path.Dir(name)
	if parent == "." || parent == "/" {
		return nil
	}
	if err := t.makeParents(parent); err != nil {
		return err
	}
	err := t.makeDir(parent)
	if errors.Is(err, fs.ErrExist) {
		return nil
	} else if err != nil {
		return err
	}
	return files.Sync(t.path(path.Dir(parent)))
}

func (t directory) explain(err error) error {
	switch {
	case errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT):
		return fmt.Errorf("%w: free space in %s, or keep fewer backups", err, string(t))
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: if several users share %s, give it and its content a common group, "+
			"the directories the mode 2770, and the files 640", err, string(t))
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%w: create or mount the directory %s", err, string(t))
	}
	return err
}

func (t directory) List(_ context.Context, prefix string) ([]string, error) {
	dir, prefix := path.Split(prefix)
	entries, err := files.ReadDir(t.path(dir))
	if dir != "" && errors.Is(err, fs.ErrNotExist) {
		_, err = os.Stat(string(t))
	}
	if err != nil {
		return nil, t.explain(err)
	}
	var names []string
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), prefix) {
			names = append(names, dir+e.Name())
		}
	}
	return names, nil
}

func (t directory) Open(_ context.Context, name string) (io.ReadCloser, error) {
	return os.Open(t.path(name))
}

func (t directory) Size(_ context.Context, name string) (int64, error) {
	info, err := os.Stat(t.path(name))
	if err != nil {
		return 0, err
	}
	if !info.Mode().IsRegular() {
		return 0, fmt.Errorf("%s: %w", t.path(name), ErrNotRegular)
	}
	return info.Size(), nil
}

func (t directory) Delete(_ context.Context, name string) error {
	err := os.Remove(t.path(name))
	if parent := path.Dir(name); parent != "." {
		_ = os.Remove(t.path(parent)) // it fails unless the directory is empty
	}
	return err
}

// contextWriter fails once ctx is done.
type contextWriter struct {
	ctx context.Context //nolint:containedctx // io.Writer has no parameter for it
	w   io.Writer
}

func (c contextWriter) Write(p []byte) (int, error) {
	if err := context.Cause(c.ctx); err != nil {
		return 0, err
	}
	return c.w.Write(p)
}
