package datadir

import (
	"errors"
	"fmt"
	"path/filepath"
	"syscall"
	"time"

	"github.com/settkv/sett/internal/files"
)

// notice is the content of the fence's files, for the operator whom etcd's error leads there.
const notice = `Sett owns this data directory. This file keeps etcd from serving old or empty data: don't delete it.
To go on, start Sett again. To go back to etcd with all writes, run: sett handback --data-dir DIR
`

// KeepSett is the step that gives up etcd's files, and keeps Sett's data.
const KeepSett = "move member/snap and member/wal away"

// ChooseData is the remedy for a directory in which both Sett's data and etcd's may have writes that the other lacks.
const ChooseData = "To go on with Sett's data, " + KeepSett + ", and start Sett. To go on with etcd's, stop all " +
	"members; on this one only, move member/sett and everything beside member/ away, and start it with " +
	"--force-new-cluster; then add the others again, with empty directories"

// Block keeps the program etcd from starting, and leaves its files in place.
func (d *Dir) Block() error { return d.post(proxyName) }

// Unblock lets the program etcd start. The caller must know that etcd's files are current.
func (d *Dir) Unblock() error { return d.remove(d.Path(proxyName)) }

func (d *Dir) post(name string) error {
	if isFile(d.Path(name)) {
		return nil
	}
	return d.write(d.Path(name), []byte(notice))
}

// Fence gives the directory to Sett, and saves the record. It moves etcd's files into a directory before-sett-TIME,
// and deletes those of HandBack. The caller must know that they have no write that Sett lacks. Fence is idempotent.
// A member calls it only once it has etcd's data, so a refused takeover has nothing to undo.
func (d *Dir) Fence() error {
	logs, err := d.idleLogs()
	if err != nil {
		return err
	}
	switch {
	case d.Aside != "":
	case d.HandedBack() || d.Interrupted():
		d.Aside = discardName
	case len(logs) > 0 || d.hasSnapDir():
		d.Aside = asidePrefix + time.Now().UTC().Format("20060102T150405.000Z")
	}
	d.Fenced = true
	err = inOrder(
		d.Block,
		d.Save,
		func() error { return d.mkdir(d.Path(memberName)) },
		d.replaceSnapDir,
		func() error { return d.setAside("wal", logs...) },
		func() error { return d.mkdir(d.Path(logName)) }, // RKE2 takes it as the sign that the member exists
		d.forgetHandBack,
	)
	if err != nil {
		return fmt.Errorf("close %s to etcd: %w", d.root, err)
	}
	d.Aside = ""
	return d.Save()
}

// Expect records that etcd's files are the origin of the data from now on. Sett's former data must be gone.
func (d *Dir) Expect(files Fingerprint) error {
	d.Record = Record{Files: files, Flags: d.Flags}
	return inOrder(d.Save, d.forgetHandBack)
}

func (d *Dir) forgetHandBack() error {
	return inOrder(
		func() error { return d.remove(d.Path(handedName)) },
		func() error { return d.remove(d.Path(stageName)) },
		func() error { return d.remove(d.Path(scratchName)) },
	)
}

func (d *Dir) hasSnapDir() bool { return files.Exists(d.Path(snapName)) && !isFile(d.Path(snapName)) }

func (d *Dir) replaceSnapDir() error {
	if d.hasSnapDir() {
		if err := d.setAside("", d.Path(snapName)); err != nil {
			return err
		}
	}
	return d.post(snapName)
}

// setAside moves files into the directory sub of Aside. Those on another volume get a directory Aside where they are.
func (d *Dir) setAside(sub string, paths ...string) (err error) {
	for _, path := range paths {
		if d.Aside == discardName {
			err = d.remove(path)
		} else {
			err = d.moveInto(path, d.root, d.Aside, sub)
		}
		if errors.Is(err, syscall.EXDEV) {
			err = d.moveInto(path, filepath.Dir(path), d.Aside)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// moveInto creates the nested directories below dir, and moves path into the last.
func (d *Dir) moveInto(path, dir string, nested ...string) error {
	for _, name := range nested {
		dir = filepath.Join(dir, name)
		if err := d.mkdir(dir); err != nil {
			return err
		}
	}
	return d.rename(path, filepath.Join(dir, filepath.Base(path)))
}

// CheckRestore returns an error if an operator has put restored files into the fence's member/, and not in its place.
func (d *Dir) CheckRestore() error {
	logs, err := d.idleLogs()
	const remedy = "move all but member/sett out of member/; or, to use a snapshot, replace member/ as a whole"
	switch {
	case !isFile(d.Path(snapName)):
	case len(logs) > 0 && d.logIsOutside():
		return fmt.Errorf("%s has a log of etcd, but %s has no member/snap/db: if the log is another member's, give "+
			"another --wal-dir; otherwise %s", d.LogDir(), d.root, remedy)
	case len(logs) > 0 || files.Exists(d.Path("member/member")):
		return fmt.Errorf("%s has new files of etcd, but no member/snap/db: %s", d.root, remedy)
	}
	return err
}

// LostMember reports whether member/ has neither its part of the fence nor etcd's files.
func (d *Dir) LostMember() bool { return !files.Exists(d.Path(snapName)) }
