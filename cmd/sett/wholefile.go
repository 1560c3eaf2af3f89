package main

import (
	"cmp"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/settkv/sett/backup/target"
	"github.com/settkv/sett/internal/base/files"
)

// writeWhole writes a file with files.Write. If name exists and is not a regular file, for example a pipe, writeWhole
// writes to it directly. If name is a link, writeWhole replaces the file to which it leads and keeps the link:
// /dev/stdout is one, and every process of the machine uses it.
func writeWhole(name string, write func(io.Writer) error) error {
	if info, err := os.Stat(name); err == nil {
		path, err := filepath.EvalSymlinks(name) // it fails if standard output is a deleted file
		if err != nil || !info.Mode().IsRegular() {
			return writeTo(name, write)
		}
		name = path
	}
	return files.Write(name, write)
}

// isOutput reports whether name means standard output. A command that writes its data there must print nothing else.
func isOutput(name string) bool {
	return slices.Contains([]string{"-", "/dev/stdout", "/dev/fd/1", "/proc/self/fd/1"}, name)
}

// local returns an error if name is the address of a bucket. As a path, s3://BUCKET would be a directory on this machine.
func local(name string) error {
	if target.Remote(name) {
		return usagef("%s is in a bucket, but this command writes to a path on this machine", name)
	}
	return nil
}

func writeTo(name string, write func(io.Writer) error) error {
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return cmp.Or(write(f), f.Close())
}
