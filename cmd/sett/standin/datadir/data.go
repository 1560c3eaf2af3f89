package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/settkv/sett/internal/files"
)

const (
	// dataName is the node's own directory. It lies in member/, which operators of etcd archive, replace and delete.
	dataName = "member/sett"
	// parkedName has the node's files on their way to dataName, and after HandBack.
	parkedName   = "sett.aside"
	identityName = "node.json"
)

// nodeFiles are the files that sett node restore, sett serve and the stand-ins up to 0.3.0 leave at the top of a data
// directory. Other programs may keep files there too. The first two go first: without them no node opens the rest.
var nodeFiles = []string{
	identityName, "cluster.json", "raft", "state", "node.json.old", "home.json", "clones.json", "flags.json",
	"RUNNING", "VERIFY", "DIVERGED", "DAMAGED", "LOST-WRITES", "RECOVERY", "FORCED",
}

// Data returns the directory with the node's files. That is root until MoveIn has run.
func Data(root string) string {
	if data := filepath.Join(root, dataName); files.Exists(data) && !files.Exists(filepath.Join(root, identityName)) {
		return data
	}
	return root
}

// ForCommand is Data for sett serve and sett node. If etcd owns the directory it returns root, which they refuse.
func ForCommand(root string) string {
	if files.Exists(filepath.Join(root, handedName)) {
		return root
	}
	return Data(root)
}

// MoveIn creates the node's directory in member/, with the node's files if root has any. The directory appears by one
// rename, so after a crash the next call continues. The caller holds the lock of Data(root).
func MoveIn(root string) error { return (&Dir{root: root}).moveIn() }

func (d *Dir) moveIn() error {
	data, parked := d.Path(dataName), d.Path(parkedName)
	if Data(d.root) == data && !files.Exists(parked) {
		return nil
	}
	if err := os.Remove(data); err != nil && files.Exists(data) { // it is empty after a way back to 0.3.0
		return fmt.Errorf("%s has data of Sett both in %s and beside member/, in %s or in raft/, state/ and the "+
			"files *.json: move the older one away", d.root, dataName, parkedName)
	}
	return inOrder(
		func() error { return d.mkdir(d.Path(memberName)) },
		func() error { return d.mkdir(parked) },
		d.collect,
		func() error {
			if err := d.rename(parked, data); !errors.Is(err, syscall.EXDEV) {
				return err
			}
			return d.copyIn()
		},
	)
}

// collect moves the node's files from the top of the directory into parkedName.
func (d *Dir) collect() error {
	entries, err := os.ReadDir(d.root)
	if err != nil {
		return err
	}
	names := slices.Clone(nodeFiles)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "copy-of-") || strings.HasPrefix(e.Name(), "replaced-") {
			names = append(names, e.Name())
		}
	}
	for _, name := range names {
		if err := d.park(name); err != nil {
			return fmt.Errorf("move Sett's data into member/: %w", err)
		}
	}
	return d.remove(d.Path("MEMBER-DELETED")) // a mark of 0.3.0
}

// park moves one file, if it exists. A relative link is made anew, and a mount point stays and gets a link.
func (d *Dir) park(name string) error {
	from, to := d.Path(name), filepath.Join(d.Path(parkedName), name)
	if !files.Exists(from) {
		return nil
	}
	if target, err := os.Readlink(from); err == nil && !filepath.IsAbs(target) {
		return inOrder(func() error { return d.link(to, target) }, func() error { return d.remove(from) })
	}
	if err := d.rename(from, to); !errors.Is(err, syscall.EBUSY) {
		return err
	}
	return d.link(to, name)
}

// link creates a link at path that will lead from dataName to target, which is relative to the data directory.
func (d *Dir) link(path, target string) error {
	rel, err := filepath.Rel(resolve(d.Path(dataName)), filepath.Join(resolve(d.root), target))
	if err != nil || files.Exists(path) {
		return err
	}
	return errors.Join(os.Symlink(rel, path), d.sync(filepath.Dir(path)))
}

// copyIn replaces the rename if member/ is on another volume.
func (d *Dir) copyIn() error {
	parked, temp := d.Path(parkedName), d.Path(dataName+files.TempSuffix)
	sync := func(path string, _ fs.DirEntry, err error) error { return errors.Join(err, files.Sync(path)) }
	return inOrder(
		func() error { return d.remove(temp) },
		func() error { return d.mkdir(temp) },
		func() error { return files.CopyTree(parked, temp) },
		func() error { return filepath.WalkDir(temp, sync) },
		func() error { return d.rename(temp, d.Path(dataName)) },
		func() error { return d.remove(parked) },
	)
}

// MoveOut takes the node's files out of member/ once etcd owns that, so that no archive of it has their old data. On
// another volume they stay.
func (d *Dir) MoveOut() error {
	if !d.HandedBack() || Data(d.root) == d.root {
		return nil
	}
	if err := d.rename(d.Path(dataName), d.Path(parkedName)); !errors.Is(err, syscall.EXDEV) {
		return err
	}
	return nil
}
