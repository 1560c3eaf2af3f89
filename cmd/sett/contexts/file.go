package contexts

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

	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/kv/input"
)

// File is the content of the user's file of named contexts.
type File struct {
	Current  string             `json:"current,omitempty"`
	Contexts map[string]Profile `json:"contexts"`
}

// Path returns the path of the file of contexts, or "" if the environment names no home directory.
func Path(getenv func(name string) string) string {
	dir := getenv("XDG_CONFIG_HOME")
	if !filepath.IsAbs(dir) { // the XDG specification says to ignore a relative path
		dir = getenv("HOME")
		if runtime.GOOS == "windows" {
			dir = cmp.Or(getenv("APPDATA"), getenv("AppData"))
		} else if dir != "" {
			dir = filepath.Join(dir, ".config")
		}
	}
	if dir == "" {
		return ""
	}
	return filepath.Join(dir, "sett", "contexts.json")
}

// Read reads the file at path. A missing file has no contexts. Nor has one in a directory that this user can't enter,
// because services often run with the HOME of another user.
func Read(path string) (*File, error) {
	f := &File{}
	if _, err := os.Lstat(path); err != nil {
		return f, nil //nolint:nilerr // see above
	}
	text, err := input.ReadText(path)
	if err != nil {
		return nil, fmt.Errorf("read the contexts: %w", err)
	}
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.DisallowUnknownFields() // Update would drop them
	if err = dec.Decode(f); err == nil && dec.More() {
		err = errors.New("there is text after the JSON object")
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%s is not a valid file of contexts: %w; fix it or delete it", path, err)
	}
	return f, nil
}

// Update lets change modify the contexts, and replaces their file atomically. Only the user can read it.
func Update(path string, change func(*File) error) error {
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
	f, err := Read(path)
	if err != nil {
		return err
	}
	if f.Contexts == nil {
		f.Contexts = map[string]Profile{}
	}
	if err := change(f); err != nil {
		return err
	}
	if linked, err := filepath.EvalSymlinks(path); err == nil {
		path = linked
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return files.Write(path, func(w *os.File) error {
		enc := json.NewEncoder(w)
		enc.SetIndent("", "  ")
		return enc.Encode(f)
	})
}

// Names returns the names of the contexts in order.
func (f *File) Names() []string { return slices.Sorted(maps.Keys(f.Contexts)) }

// Use makes a context the current one. It gives kv.ErrInvalidArgument if the name is unknown, or if the environment of
// r would keep commands at another cluster.
func (f *File) Use(path, name string, r Request) error {
	const overrides = "%s names another cluster, and ranks above the current context; unset it first"
	switch p, err := f.find(name); {
	case err != nil:
		return err
	case r.EnvironName != "" && r.EnvironName != name:
		return invalid(overrides, "SETT_CONTEXT")
	case len(r.strangers(p, clusterFile(path, name), r.Environ.Endpoints)) > 0:
		return invalid(overrides, "SETT_ENDPOINTS")
	}
	f.Current = name
	return nil
}

// TokenFile returns the file in which sett init keeps the token of a context. path is that of the file of contexts.
func TokenFile(path, name string) string {
	dir, _ := filepath.Abs(filepath.Dir(path)) // it fails only without a working directory
	return filepath.Join(dir, name, "token")
}

// Delete deletes a context, and its TokenFile unless another context uses that. If it was the current one, none is
// current afterwards. An unknown name gives kv.ErrInvalidArgument.
func (f *File) Delete(path, name string) error {
	p, err := f.find(name)
	if err != nil {
		return err
	}
	delete(f.Contexts, name)
	if f.Current == name {
		f.Current = ""
	}
	shares := func(other string) bool { return f.Contexts[other].TokenFile == p.TokenFile }
	if p.TokenFile != TokenFile(path, name) || slices.ContainsFunc(f.Names(), shares) {
		return nil
	}
	if err := os.Remove(p.TokenFile); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (f *File) find(name string) (Profile, error) {
	p, ok := f.Contexts[name]
	switch known := f.Names(); {
	case ok:
		return p, nil
	case len(known) == 0:
		return p, invalid("there is no context %q; create it with sett context set", name)
	default:
		hint := cli.DidYouMean(input.Closest(name, known))
		return p, invalid("there is no context %q%s; the contexts are %s", name, hint, strings.Join(known, ", "))
	}
}
