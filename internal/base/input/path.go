package input

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
)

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
