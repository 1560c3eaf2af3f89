package files

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// incidentalNames are the entries without a leading dot that file systems, file servers and desktops create, in lower case.
var incidentalNames = []string{
	"lost+found", "aquota.user", "aquota.group", "aquota.project", "quota.user", "quota.group", // Unix
	"system volume information", "$recycle.bin", "recycler", "found.000", "thumbs.db", "desktop.ini", // Windows
	"network trash folder", "temporary items", "icon\r", // macOS
	"~snapshot", "#snapshot", "#recycle", "@eadir", "@recycle", "@recently-snapshot", // file servers
}

// Incidental reports whether a directory entry with this name comes from a file system or a tool, and not from Sett or its
// user. That holds for every name that begins with a dot. Sett must neither count, move nor delete such an entry.
// It needs no permission to read one. Only an entry within a subdirectory that Sett replaces goes with that.
func Incidental(name string) bool {
	return strings.HasPrefix(name, ".") || slices.Contains(incidentalNames, strings.ToLower(name))
}

// ReadDir is os.ReadDir without the incidental entries.
func ReadDir(dir string) ([]fs.DirEntry, error) {
	entries, err := os.ReadDir(dir)
	return slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return Incidental(e.Name()) }), err
}

// Walk is filepath.WalkDir without the incidental entries below dir. It follows dir if that is a symbolic link.
func Walk(dir string, fn fs.WalkDirFunc) error {
	root := dir + string(filepath.Separator) // with the separator, WalkDir follows a link
	return filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch {
		case path == root || !Incidental(d.Name()):
			return fn(path, d, err)
		case d.IsDir():
			return fs.SkipDir
		}
		return nil
	})
}
