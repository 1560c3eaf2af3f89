package snapshot

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/settkv/sett/engine"
)

// PeekLabel reads the label of the current generation in a store's directory without opening the database. found is false
// if there is none.
func PeekLabel(dir string) (l Label, found bool, err error) {
	name, found, err := readCurrent(dir)
	if err != nil || !found {
		return Label{}, false, err
	}
	if l, found, err = ReadLabel(filepath.Join(dir, name)); err != nil {
		return Label{}, false, fmt.Errorf("peek at the label: %w", err)
	}
	return l, found, nil
}

// Peek calls fn with the label of the current generation and a reader of its database. The label is zero if there is
// none. The store must have been closed cleanly. Peek changes nothing in the directory. keys are the encryption keys of
// engine.Config.
func Peek(dir string, keys [][]byte, fn func(generation string, l Label, r *engine.Reader) error) error {
	name, found, err := readCurrent(dir)
	if err != nil || !found {
		return cmp.Or(err, fmt.Errorf("there is no %s in %s", currentName, dir))
	}
	l, _, err := ReadLabel(filepath.Join(dir, name))
	if err != nil {
		return err
	}
	cfg := engine.Config{Dir: filepath.Join(dir, name, dbName), EncryptionKeys: keys}
	return engine.Inspect(cfg, func(r *engine.Reader) (err error) {
		if l.State, _, err = openState(keys, l.State); err != nil {
			return err
		}
		return fn(name, l, r)
	})
}

// String returns a description of the label for people, without its State.
func (l Label) String() string {
	if l.Index == 0 {
		return "none"
	}
	servers, err := l.Servers()
	if err != nil {
		return err.Error()
	}
	names := make([]string, len(servers))
	for i, s := range servers {
		names[i] = s.ID + " at " + s.Addr
		if !s.Voter {
			names[i] += " without a vote"
		}
	}
	return fmt.Sprintf("index %d, term %d, revision %d, servers %s as of entry %d, of cluster %s, by server %s, at %s",
		l.Index, l.Term, l.Revision, strings.Join(names, " and "), l.ConfigurationIndex, l.ClusterID, l.ServerID, l.Time.Format(time.RFC3339))
}
