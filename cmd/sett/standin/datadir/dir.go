package datadir

import (
	"cmp"
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/settkv/sett/internal/files"
)

// The paths within a data directory.
const (
	proxyName  = "proxy"
	memberName = "member"
	snapName   = "member/snap"
	logName    = "member/wal"
	// stageName becomes snapName in the step that gives the directory to etcd.
	stageName = "member/snap.sett"
	// handedName keeps sett serve away from the data too; package node knows the name.
	handedName  = "HANDED-BACK"
	scratchName = "handback.tmp"
	asidePrefix = "before-sett-"
	// discardName is the Record.Aside for files that HandBack wrote. They are an unencrypted copy of Sett's data.
	discardName = "taken-back.tmp"
)

// Dir is a member's data directory.
type Dir struct {
	Record

	root string
	// onStep, if not nil, runs before and after each change becomes durable. Tests crash there.
	onStep func()
}

// Path returns the path of a name in the directory, or of a result of Portable.
func (d *Dir) Path(name string) string {
	if name == "" || filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(d.root, name)
}

// Portable returns path in a form that holds in any working directory, and after the data directory has moved.
func (d *Dir) Portable(path string) string {
	if rel, inside := files.Within(d.root, path); inside {
		return rel
	}
	if abs, err := filepath.Abs(path); err == nil && path != "" {
		return abs
	}
	return path
}

// Database returns the path of etcd's database in the data directory root.
func Database(root string) string { return filepath.Join(root, snapName, "db") }

// HasDatabase reports whether etcd's database is in its place.
func (d *Dir) HasDatabase() bool { return files.Exists(Database(d.root)) }

// Blocked reports whether the program etcd can't start.
func (d *Dir) Blocked() bool { return isFile(d.Path(proxyName)) }

// Claimed reports whether the record or any part of the fence shows that Sett has owned the directory.
func (d *Dir) Claimed() bool { return d.Done || d.Fenced || d.Blocked() || isFile(d.Path(snapName)) }

// HandedBack reports whether HandBack has put all of etcd's files in place, and no Fence has begun since.
func (d *Dir) HandedBack() bool {
	return d.Fenced && files.Exists(d.Path(handedName)) && !d.Interrupted()
}

// Interrupted reports whether Fence or HandBack has left only a part of etcd's files. Fence is the remedy.
func (d *Dir) Interrupted() bool { return d.Aside != "" || d.Fenced && files.Exists(d.Path(stageName)) }

func isFile(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode().IsRegular()
}

// inOrder runs steps until one fails.
func inOrder(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

func (d *Dir) sync(dir string) error {
	if d.onStep != nil {
		d.onStep()
		defer d.onStep()
	}
	return files.Sync(dir)
}

func (d *Dir) mkdir(path string) error {
	if files.Exists(path) {
		return d.chown(path)
	}
	if err := os.Mkdir(path, 0o700); err != nil {
		return err
	}
	return errors.Join(d.chown(path), d.sync(filepath.Dir(path)))
}

func (d *Dir) rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	if filepath.Dir(from) == filepath.Dir(to) {
		return d.sync(filepath.Dir(to))
	}
	return errors.Join(d.sync(filepath.Dir(to)), d.sync(filepath.Dir(from)))
}

// remove removes a file or a tree, if it exists.
func (d *Dir) remove(path string) error {
	if !files.Exists(path) {
		return nil
	}
	return errors.Join(os.RemoveAll(path), d.sync(filepath.Dir(path)))
}

func (d *Dir) write(path string, content []byte) error {
	return d.stream(path, func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	})
}

// stream replaces a file. Unlike files.Replace, it sets the owner before the file appears.
func (d *Dir) stream(path string, write func(io.Writer) error) error {
	temp := path + files.TempSuffix
	_ = os.Remove(temp) // a crash leaves it; if it stays, the next call fails
	f, err := os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err := cmp.Or(d.chown(temp), write(f), f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(temp))
	}
	return d.rename(temp, path)
}
