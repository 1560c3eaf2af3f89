package source

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/table"
)

// ErrNoDatabase means that a directory has no MANIFEST of Badger.
var ErrNoDatabase = errors.New("the directory has no database of Badger")

var errUnclean = errors.New("the database was not closed cleanly, or was copied while it was open; " +
	"open and close it with its program, or run badger backup --truncate of Badger v2 on a copy and import that file")

// CheckKind returns an error unless Dir has a database of Badger v2 that is not a part of a node.
func (d badgerDatabase) CheckKind() error {
	dir := d.Dir
	if belongsToNode(dir) {
		return errors.New("it is the data directory of a node of Sett, or a part of one; " +
			"start that node, and use sett backup or sett export")
	}
	f, err := os.Open(filepath.Join(dir, badger.ManifestFilename))
	if errors.Is(err, os.ErrNotExist) {
		return ErrNoDatabase
	}
	if err != nil {
		return err
	}
	defer f.Close()
	var head [8]byte // the magic text, a version of the application, and Badger's
	_, err = io.ReadFull(f, head[:])
	if err != nil || string(head[:4]) != "Bdgr" {
		return errors.New("its MANIFEST is corrupt, or not Badger's")
	}
	const formatOfV2 = 7
	const advice = "run badger backup --dir DIR -f badger.bak with the badger program of that version, " +
		"or call DB.Backup, as an encrypted one needs, and then sett import badger.bak"
	switch format := binary.BigEndian.Uint16(head[6:]); {
	case format < formatOfV2:
		return errors.New("it is a database of Badger v1, and only a directory of v2 can be read; " +
			advice + "; that needs v1.6")
	case format > formatOfV2:
		return errors.New("it is a database of Badger v3 or v4, and only a directory of v2 can be read; " + advice)
	case runtime.GOOS == "windows":
		return errors.New("on Windows, Badger v2 can't open a database without changing it; " + advice)
	}
	return nil
}

// belongsToNode reports whether dir is a node's data directory, or one of its databases.
func belongsToNode(dir string) bool {
	for _, up := range []string{".", "../..", "../../.."} { // from raft/log, and from state/GENERATION/db
		_, noName := os.Stat(filepath.Join(dir, up, "node.json"))
		_, noLog := os.Stat(filepath.Join(dir, up, "raft", "log"))
		if noName == nil && noLog == nil {
			return true
		}
	}
	return false
}

// masterKey returns the key that opens the database, or nil if it needs none.
func (d badgerDatabase) masterKey() ([]byte, error) {
	_, err := dbdir.DataKeys(badger.DefaultOptions(d.Dir), badger.Manifest{})
	if err == nil {
		return nil, nil
	}
	if len(d.Keys) == 0 && (errors.Is(err, dbdir.ErrCorrupt) || errors.Is(err, badger.ErrEncryptionKeyMismatch)) {
		return nil, errors.New("the database is encrypted, or its KEYREGISTRY is corrupt; " +
			"give the file with its key with --badger-key-file")
	}
	key, err := dbdir.MasterKey(d.Dir, d.Keys)
	if errors.Is(err, badger.ErrEncryptionKeyMismatch) {
		return nil, errors.New("the key in --badger-key-file is wrong: it does not open the database's KEYREGISTRY")
	}
	return key, err
}

// verifiedFiles returns the paths of the database's files. It verifies all tables, because Badger takes a corrupt block
// for the end of its table.
func (d badgerDatabase) verifiedFiles(key []byte, verified func(bytes int64)) ([]string, error) {
	paths, err := dbdir.ValueLogs(d.ValueDir)
	if err != nil {
		return nil, err
	}
	if len(paths) == 0 {
		return nil, fmt.Errorf("%q has no value log (*.vlog); if the database has a separate ValueDir, "+
			"give it with --badger-value-dir", d.ValueDir)
	}
	if err := dbdir.CheckTables(d.Dir, true); err != nil {
		return nil, err
	}
	tables, err := table.Named(badger.DefaultOptions(d.Dir).WithEncryptionKey(key))
	if err != nil {
		return nil, err
	}
	for _, t := range tables {
		info, err := os.Stat(t.Path)
		if err == nil {
			err = t.Verify(true)
		}
		if err != nil {
			return nil, err
		}
		verified(info.Size())
		paths = append(paths, t.Path)
	}
	paths = append(paths, filepath.Join(d.Dir, badger.ManifestFilename))
	return append(paths, filepath.Join(d.Dir, badger.KeyRegistryFileName)), nil
}
