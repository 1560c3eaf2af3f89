package datadir

import (
	"errors"
	"io"
	"path/filepath"

	"github.com/settkv/sett/snapshot/etcdfile"
)

const handedNotice = "sett handback has given this data directory to etcd. Sett's data in it may be old.\n"

// WithScratch calls use with an empty directory, and then removes it. The directory lies in the data directory,
// because a container may have no other place to write.
func (d *Dir) WithScratch(use func(dir string) error) error {
	dir := d.Path(scratchName)
	remove := func() error { return d.remove(dir) }
	err := inOrder(remove, func() error { return d.mkdir(dir) }, func() error { return use(dir) })
	return errors.Join(err, remove())
}

// HandBack puts etcd's files into a fenced directory. Unblock completes the change of the owner. Sett's data stays.
//
// Invariant (one owner): the rename of the stage is the last step. Until then no program has a database to run on, so
// Fence may delete all that HandBack has written.
func (d *Dir) HandBack(m *etcdfile.Member, writeDatabase func(io.Writer) error) error {
	stage := d.Path(stageName)
	snapshotFile, snapshot := m.RaftSnapshot()
	logFile, log := m.Log()
	d.Successor = m.Cluster
	err := inOrder(
		d.Save,
		func() error { return d.mkdir(stage) },
		func() error { return d.stream(filepath.Join(stage, "db"), writeDatabase) },
		func() error { return d.write(filepath.Join(stage, snapshotFile), snapshot) },
		func() error { return d.chown(d.LogDir()) },
		func() error { return d.write(filepath.Join(d.LogDir(), logFile), log) },
		func() error { return d.write(d.Path(handedName), []byte(handedNotice)) },
		func() error { return d.remove(d.Path(snapName)) },
		func() error { return d.rename(stage, d.Path(snapName)) },
	)
	if err != nil {
		return errors.Join(err, d.Fence())
	}
	return nil
}

// FirstTerm is the term in which a member of etcd starts after HandBack. Entries of lower terms come from Sett.
const FirstTerm = 1_000_000_000_000

// ErrGone is the error for a directory that has lost etcd's database after HandBack.
var ErrGone = errors.New("this data directory was handed back to etcd, and etcd's files are gone; Sett's data in it " +
	"lacks etcd's writes. Put member/ back, or empty the directory and add the member again. If etcd has taken no " +
	"write, delete the file " + handedName)
