package input

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
)

// Stdin is the path that means standard input.
const Stdin = "-"

// maxFileBytes is far more than a file of settings, keys or certificates needs.
const maxFileBytes = 16 << 20

// stdin keeps the content of standard input, because a node reads some of its files more than once.
var stdin = sync.OnceValues(func() ([]byte, error) { return readAll("standard input", os.Stdin) })

// ReadFile returns the bytes of a file of at most 16 MiB. It expands the path as Path does. The path "-" is the
// standard input of the process; every call returns the same content, which the caller must not modify.
func ReadFile(path string) ([]byte, error) {
	if path == Stdin {
		return stdin()
	}
	expanded, err := Path(path)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	f, err := os.Open(expanded)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return readAll(path, f)
}

func readAll(name string, r io.Reader) ([]byte, error) {
	b, err := io.ReadAll(io.LimitReader(r, maxFileBytes+1))
	if err != nil {
		return nil, err
	}
	if len(b) > maxFileBytes {
		return nil, fmt.Errorf("%s has more than %d MiB; is it the right file?", name, maxFileBytes>>20)
	}
	return b, nil
}

// ReadText reads a file as ReadFile does, and returns its text as Decode does.
func ReadText(path string) ([]byte, error) {
	b, err := ReadFile(path)
	if err != nil {
		return nil, err
	}
	if b, err = Decode(b); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return b, nil
}

// ReadSecret reads a file as ReadText does, and returns its text as Secret does.
func ReadSecret(path string) (string, error) {
	b, err := ReadText(path)
	return Secret(string(b)), err
}

// Path replaces ~ or ~name at the start of a path with that home directory. A shell does this too, but not after
// --flag=, in a file or in a quoted variable. If a file has the literal name, Path returns the name unchanged, so
// that data under such a name stays in use. Path doesn't clean the path: link/.. keeps its meaning.
func Path(s string) (string, error) {
	if !strings.HasPrefix(s, "~") {
		return s, nil
	}
	if _, err := os.Lstat(s); err == nil {
		return s, nil
	}
	end := strings.IndexAny(s, "/"+string(filepath.Separator))
	if end < 0 {
		end = len(s)
	}
	name, rest := s[1:end], s[end:]
	if name == "" {
		if home, err := os.UserHomeDir(); err == nil {
			return home + rest, nil
		}
		u, err := user.LookupId(strconv.Itoa(os.Getuid())) // a service often has no $HOME
		if err != nil {
			return "", fmt.Errorf("want a path without ~, because $HOME is not set: %w", err)
		}
		return u.HomeDir + rest, nil
	}
	if u, err := user.Lookup(name); err == nil {
		return u.HomeDir + rest, nil
	}
	if rest == "" { // a file name such as ~old
		return s, nil
	}
	return "", fmt.Errorf("want ~/ for your home directory, or ./~ for a name that begins with ~: there is no user %q", name)
}

// Stat returns the file at a path that a user has typed, or nil.
func Stat(address string) fs.FileInfo {
	path, err := Path(address)
	if err != nil {
		return nil
	}
	info, _ := os.Stat(path) // the use of the file reports the error
	return info
}

// IsDevice reports whether name is a pipe or a device, whose reader cannot discard the start of a failed backup.
func IsDevice(name string) bool {
	info := Stat(name)
	return info != nil && info.Mode()&(fs.ModeNamedPipe|fs.ModeDevice) != 0
}
