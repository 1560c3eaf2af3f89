package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/gofrs/flock"

	"github.com/settkv/sett/internal/base/files"
	"github.com/settkv/sett/internal/base/input"
)

// contextFile is the content of the user's file of named contexts.
type contextFile struct {
	Current  string             `json:"current,omitempty"`
	Contexts map[string]profile `json:"contexts"`
}

// contextPath returns the path of the file of contexts, or "" if the environment names no home directory.
func (a *app) contextPath() string {
	dir := a.getenv("XDG_CONFIG_HOME")
	if !filepath.IsAbs(dir) { // the XDG specification says to ignore a relative path
		dir = a.getenv("HOME")
		if runtime.GOOS == "windows" {
			dir = cmp.Or(a.getenv("APPDATA"), a.getenv("AppData"))
		} else if dir != "" {
			dir = filepath.Join(dir, ".config")
		}
	}
	if dir == "" {
		return ""
	}
	return filepath.Join(dir, "sett", "contexts.json")
}

// readContexts reads the file of contexts. A missing file has none. So has one in a directory that this user can't enter,
// because services often run with the HOME of another user.
func (a *app) readContexts() (*contextFile, error) {
	f, path := &contextFile{}, a.contextPath()
	if _, err := os.Lstat(path); err != nil {
		return f, nil //nolint:nilerr // see above
	}
	text, err := input.ReadText(path)
	if err != nil {
		return nil, fmt.Errorf("read the contexts: %w", err)
	}
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.DisallowUnknownFields() // updateContexts would drop them
	if err = dec.Decode(f); err == nil && dec.More() {
		err = errors.New("there is text after the JSON object")
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%s is not a valid file of contexts: %w; fix it or delete it", path, err)
	}
	return f, nil
}

// updateContexts lets change modify the contexts, and replaces their file atomically. Only the user can read it.
func (a *app) updateContexts(change func(*contextFile) error) error {
	path := a.contextPath()
	if path == "" {
		return errors.New("there is no directory for the contexts; set HOME or XDG_CONFIG_HOME")
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	lock := flock.New(path + ".lock") // otherwise one of two concurrent changes is lost
	if err := lock.Lock(); err != nil {
		return fmt.Errorf("lock %s: %w", lock.Path(), err)
	}
	defer lock.Close()
	f, err := a.readContexts()
	if err != nil {
		return err
	}
	if f.Contexts == nil {
		f.Contexts = map[string]profile{}
	}
	if err := change(f); err != nil {
		return err
	}
	if linked, err := filepath.EvalSymlinks(path); err == nil {
		path = linked
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return files.Write(path, func(w io.Writer) error {
		enc := json.NewEncoder(w)
		enc.SetIndent("", "  ")
		return enc.Encode(f)
	})
}

func (f *contextFile) names() []string { return slices.Sorted(maps.Keys(f.Contexts)) }

// find returns the context with a name.
func (f *contextFile) find(name string) (profile, error) {
	t, ok := f.Contexts[name]
	switch {
	case !ok && len(f.Contexts) == 0:
		return t, usagef("there is no context %q; create it with sett context set", name)
	case !ok:
		return t, usagef("there is no context %q%s; the contexts are %s", name, didYouMean(closest(name, f.names())), strings.Join(f.names(), ", "))
	}
	return t, nil
}
