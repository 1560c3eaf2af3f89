package rolling

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/snapshot/target"
)

// WriteWhole writes a file with files.Write. If name exists and is not a regular file, for example a pipe, WriteWhole
// writes to it directly. If name is a link, WriteWhole replaces the file to which it leads and keeps the link:
// /dev/stdout is one, and every process of the machine uses it.
func WriteWhole(name string, write func(io.Writer) error) error {
	if info, err := os.Stat(name); err == nil {
		path, err := filepath.EvalSymlinks(name) // it fails if standard output is a deleted file
		if err != nil || !info.Mode().IsRegular() {
			return writeTo(name, write)
		}
		name = path
	}
	return files.Write(name, func(f *os.File) error { return write(files.WritingBack(f)) })
}

func writeTo(name string, write func(io.Writer) error) error {
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return cmp.Or(write(f), f.Close())
}

// CheckFile returns an error unless a file can be written at address. It accepts an existing file only with force.
func CheckFile(address string, force bool) (path string, err error) {
	path, err = input.Path(address)
	if err != nil {
		return "", err
	}
	switch info := input.Stat(address); {
	case strings.Contains(address, "://") && !files.Exists(filepath.Dir(path)):
		_, err = target.Open(address, os.Getenv) // it names the addresses that work
	case !files.Exists(filepath.Dir(path)):
		err = fmt.Errorf("the directory %s does not exist; create or mount it", input.Printable(filepath.Dir(path)))
	case info != nil && info.IsDir():
		err = fmt.Errorf("%s is a directory; name a file in it", address)
	case !force && files.Exists(path) &&
		(info == nil || !input.IsDevice(path) || info.Mode().Type() == fs.ModeDevice): // a disk has content to lose
		err = errTaken(address)
	}
	return path, err
}

func errTaken(address string) error {
	return fmt.Errorf("%s exists; choose another name, or replace it with --force", address)
}

// saveFile writes a file at a path or an s3:// address. It replaces an existing file only with force.
func saveFile(ctx context.Context, address string, force bool, write func(io.Writer) error) error {
	if !target.Remote(address) {
		path, err := CheckFile(address, force)
		if err != nil {
			return err
		}
		return WriteWhole(path, write)
	}
	t, name, err := target.Locate(address, os.Getenv)
	if err != nil {
		return err
	}
	if !force {
		names, err := t.List(ctx, name)
		if err != nil {
			return err
		}
		if slices.Contains(names, name) {
			return errTaken(address)
		}
	}
	return t.Put(ctx, name, write)
}
