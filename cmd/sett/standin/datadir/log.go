package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/settkv/sett/internal/files"
)

// LogDir returns the directory of etcd's log.
func (d *Dir) LogDir() string { return d.Path(cmp.Or(d.WALDir, logName)) }

// SetLogDir takes the operator's word that path is this member's --wal-dir. "" is the default.
func (d *Dir) SetLogDir(path string) { d.WALDir, d.Home = d.Portable(path), resolve(d.root) }

// MayShareLogDir reports whether the directory may be a copy whose LogDir belongs to the original.
func (d *Dir) MayShareLogDir() bool { return d.logIsOutside() && d.Home != resolve(d.root) }

func (d *Dir) logIsOutside() bool {
	_, inside := files.Within(resolve(d.root), resolve(d.LogDir()))
	return !inside
}

// resolve returns the absolute form of path, without links as far as the path exists.
func resolve(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		return target
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(resolve(parent), filepath.Base(path))
	}
	return path
}

// HasLog reports whether LogDir has a log.
func (d *Dir) HasLog() bool {
	logs, _ := Logs(d.LogDir())
	return len(logs) > 0
}

// CheckHandedLog returns an error if the log of HandBack is still in its place, and the --wal-dir path is another.
func (d *Dir) CheckHandedLog(path string) error {
	path = cmp.Or(path, d.Path(logName))
	if !d.HandedBack() || d.MayShareLogDir() || !d.HasLog() || resolve(path) == resolve(d.LogDir()) {
		return nil
	}
	return fmt.Errorf("the handback has written etcd's log to %s, not to %s: use the first as --wal-dir, or stop "+
		"the member and move that log to the second, in place of any other", d.LogDir(), path)
}

// Logs returns the files of etcd's log in dir, in their order. A missing directory has none.
func Logs(dir string) (paths []string, err error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if filepath.Ext(e.Name()) == ".wal" {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths, err
}

// idleLogs is Logs for LogDir, but fails if a running etcd has locked one of the files.
func (d *Dir) idleLogs() ([]string, error) {
	logs, err := Logs(d.LogDir())
	for _, path := range logs {
		switch locked, err := isLocked(path); {
		case err != nil:
			return nil, err
		case locked:
			return nil, fmt.Errorf("a running etcd uses the log in %s: if it is this member, stop it; otherwise give "+
				"another --wal-dir", d.LogDir())
		}
	}
	return logs, err
}
