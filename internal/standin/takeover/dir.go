package takeover

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/settkv/sett/internal/base/files"
	"github.com/settkv/sett/node"
)

// originName is the file in the data directory that says from which files of etcd the node's data comes.
const originName = "etcd-origin.json"

// fingerprint identifies the content of etcd's files. Each run of etcd changes it.
type fingerprint struct {
	Cluster  uint64 `json:"cluster"`
	Member   uint64 `json:"member"`
	Applied  uint64 `json:"applied"`
	Revision uint64 `json:"revision"`
	Checksum uint32 `json:"log_checksum"`
}

// origin is the content of originName.
type origin struct {
	Files fingerprint `json:"files"`
	// Modified is the time of etcd's database, in seconds. The file originName has the same one. A second restore of one
	// snapshot gives the same fingerprint, and changes only the database's time. A copy of the directory changes both or none.
	Modified int64 `json:"modified"`
	// Done is set before the node serves its first client.
	Done bool `json:"done"`

	exists, copied bool
}

func readOrigin(dir string) (o origin, err error) {
	path := filepath.Join(dir, originName)
	info, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		return o, nil
	}
	b, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(b, &o)
	}
	if err != nil {
		return o, fmt.Errorf("read %s: %w; to go on with Sett's data, move that file and member/ away", path, err)
	}
	o.exists, o.copied = true, info.ModTime().Unix() != o.Modified
	return o, nil
}

// write stores o durably. A crash can lose its time, and the directory then counts as copied.
func (o origin) write(dir string) error {
	path, modified := filepath.Join(dir, originName), time.Unix(o.Modified, 0)
	b, err := json.Marshal(o)
	if err == nil {
		err = files.Replace(path, append(b, '\n'))
	}
	if err == nil {
		err = os.Chtimes(path, modified, modified)
	}
	if err != nil {
		return fmt.Errorf("record the origin of the data: %w", err)
	}
	return nil
}

// settle compares etcd's files with those from which the node's data comes. It moves that data aside if the files replace it,
// and reports whether the takeover is complete.
func (t *Takeover) settle() (done bool, err error) {
	dir := t.cfg.Dir
	old, err := readOrigin(dir)
	if err != nil {
		return false, err
	}
	restoredAgain := t.restored && old.Modified != t.origin.Modified && !old.copied
	switch hasData := node.HasCluster(dir); {
	case old.Files == t.origin.Files && !restoredAgain && (old.Done || !t.cfg.Alone):
		t.origin.Done = old.Done
		if !old.copied && old.Modified == t.origin.Modified {
			return old.Done, nil
		}
	case !hasData:
	case t.restored || old.exists && !old.Done:
		t.cfg.Logger.Warn("starting anew from etcd's files; Sett's own data moves into a directory lost-TIME", "data_dir", dir)
		if err := node.SetAside(dir, t.cfg.Name); err != nil {
			return false, err
		}
	default:
		return false, fmt.Errorf("etcd has run in %s after Sett, so each may have writes that the other lacks. On all members: "+
			"to go on with Sett's data, move member/ away; to go on with etcd's, move everything else away", dir)
	}
	return t.origin.Done, t.origin.write(dir)
}

// checkWithoutFiles returns an error if a takeover needs files of etcd that are gone.
func checkWithoutFiles(dir string) error {
	old, err := readOrigin(dir)
	if err == nil && old.exists && !old.Done {
		return fmt.Errorf("etcd's files have left %s before Sett had taken their data over: replace member/ by etcd's, or empty the directory", dir)
	}
	return err
}

// isLeftOver reports whether a part of etcd's files is only the rest of a complete takeover. db is nil if the database is gone.
func isLeftOver(dir string, db os.FileInfo) bool {
	old, err := readOrigin(dir)
	return err == nil && old.Done && (db == nil || db.ModTime().Unix() == old.Modified)
}
