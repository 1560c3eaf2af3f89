package main

import (
	"fmt"
	"io"
	"os"

	"github.com/settkv/sett/kv/input"
)

// openFile opens the named file, or standard input if the name is "" or "-". The caller must close it.
func (a *app) openFile(name string) (io.ReadCloser, error) {
	if name == "" || name == input.Stdin {
		in, err := a.typedInput()
		return io.NopCloser(in), err
	}
	path, err := input.Path(name)
	if err != nil {
		return nil, usagef("bad file name %q: %w", name, err)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if info, err := f.Stat(); err == nil && info.IsDir() {
		_ = f.Close() // nothing was written
		return nil, usagef("%s is a directory; name the file in it", name)
	}
	return f, nil
}

// typedInput returns standard input, which may be a terminal.
func (a *app) typedInput() (io.Reader, error) {
	if isTerminal(a.in) {
		fmt.Fprintln(a.err, "sett: reading from the terminal; end the input with Ctrl-D, or cancel with Ctrl-C")
	}
	return a.in, nil
}

// maxInputBytes bounds a value or a transaction in memory. The cluster's own limit is not higher.
const maxInputBytes = 64 << 20

// readFile returns the bytes of a file that openFile opens.
func (a *app) readFile(name string) ([]byte, error) {
	return a.readThrough(name, func(r io.Reader) io.Reader { return r })
}

// readJSON is like readFile, but returns UTF-8 without a byte order mark.
func (a *app) readJSON(name string) ([]byte, error) { return a.readThrough(name, input.Text) }

// readThrough returns the output of decode for a file. More than maxInputBytes are an error.
func (a *app) readThrough(name string, decode func(io.Reader) io.Reader) ([]byte, error) {
	r, err := a.openFile(name)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	if name == "" || name == input.Stdin {
		name = "standard input"
	}
	data, err := io.ReadAll(io.LimitReader(decode(r), maxInputBytes+1))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	if len(data) > maxInputBytes {
		return nil, fmt.Errorf("%s has more than %d bytes: split it into several writes", name, maxInputBytes)
	}
	return data, nil
}
