package recovery

import (
	"errors"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/storage/badgerhook"
	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/table"
)

// checkReplayedPart decides whether the error found, which checkLogFile returned for a synced value log, can be
// ignored. It returns nil if the corruption lies before the start of the replay and the replayed part is intact. Badger
// reads an earlier entry only if a key still points to it, and verifies it then, so a corrupt entry that was deleted is
// harmless.
func checkReplayedPart(opt badger.Options, c logCheck, found error) error {
	bad, ok := errors.AsType[*logError](found)
	if !ok || bad.at < dbdir.LogHeaderBytes { // Badger reads the header of every file
		return found
	}
	head, err := storedHead(opt)
	if err != nil {
		return errors.Join(found, err)
	}
	c.from = int(head.Offset + head.Len)
	switch first := dbdir.LogPath(opt.Dir, uint64(head.Fid)); {
	case bad.path < first:
		return nil
	case bad.path > first || bad.at >= c.from:
		return found
	}
	_, err = checkLogFile(bad.path, c)
	return err
}

// storedHead returns the last entry of the value log that the tables of a closed database cover. A replay begins after it.
// It is zero if there are no tables.
func storedHead(opt badger.Options) (head badgerhook.ValuePointer, err error) {
	tables, err := table.Named(opt)
	if err != nil {
		return head, err
	}
	var newest uint64
	for _, t := range tables {
		found, version, err := t.Head()
		if err != nil {
			return head, err
		}
		if version > newest || version == newest && found.Before(head) {
			head, newest = found, version
		}
	}
	return head, nil
}
