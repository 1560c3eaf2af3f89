package main

import (
	"fmt"
	"io"
	"os"

	"github.com/settkv/sett/internal/base/input"
)

// openFile opens the named file, or standard input if the name is "" or "-". The caller must call done.
func (a *app) openFile(name string) (r io.Reader, done func(), err error) {
	if name == "" || name == input.Stdin {
		if f, ok := a.in.(*os.File); ok && isTerminal(f) {
			fmt.Fprintln(a.err, "sett: reading from the terminal; end the input with Ctrl-D, or cancel with Ctrl-C")
		}
		return a.in, func() {}, nil
	}
	path, err := input.Path(name)
	if err != nil {
		return nil, nil, usagef("bad file name %q: %w", name, err)
	}
	f, err := os.Open(path)
	if err != nil && isFileReference(name) {
		err = fmt.Errorf("%w; leave out the @", err)
	}
	if err != nil {
		return nil, nil, err
	}
	if info, err := f.Stat(); err == nil && info.IsDir() {
		_ = f.Close() // nothing was written
		return nil, nil, usagef("%s is a directory; name the file in it", name)
	}
	return f, func() { _ = f.Close() }, nil
}

// readFile returns the bytes of a file that openFile opens.
func (a *app) readFile(name string) ([]byte, error) {
	r, done, err := a.openFile(name)
	if err != nil {
		return nil, err
	}
	defer done()
	return readInput(r, fileLabel(name))
}

// readJSON is like readFile, but returns UTF-8 without a byte order mark.
func (a *app) readJSON(name string) ([]byte, error) {
	r, done, err := a.openFile(name)
	if err != nil {
		return nil, err
	}
	defer done()
	return readInput(input.Text(r), fileLabel(name))
}

// fileLabel returns the name of a file for messages.
func fileLabel(name string) string {
	if name == "" || name == input.Stdin {
		return "standard input"
	}
	return name
}
