package node

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/raftstore"
	"github.com/settkv/sett/snapshot"
)

// Inspection selects what Inspect prints in addition to the summary.
type Inspection struct {
	Keys bool // everything in the data store
	Log  bool // every entry of the Raft log
	// Recover completes interrupted work after a crash, as a start does. It changes the directory.
	Recover bool
	// EncryptionKeys are the encryption keys of the directory (see config.ReadKeyFile).
	EncryptionKeys [][]byte
}

// Inspect prints the content of a stopped node's data directory for people. Without Recover it changes nothing there.
// Beside a corrupt, missing or older Raft log it prints the data that a recovery keeps, and fails if entries are lost.
func Inspect(out io.Writer, dir string, what Inspection) error {
	f, err := lockStopped(dir)
	if err != nil {
		return err
	}
	defer f.lock.Close()
	crashed, _, err := f.lastRun()
	if err != nil {
		return err
	}
	_, overwritten := f.checkStamps()
	if overwritten != nil && what.Recover { // a recovery would delete the newer tables
		return overwritten
	}
	w := bufio.NewWriter(out)
	var corrupt error
	if what.Recover {
		corrupt = f.recover(what.EncryptionKeys)
		if corrupt != nil && !isCorruption(corrupt) {
			return corrupt
		}
	} else if crashed {
		fmt.Fprintln(w, "last run: did not stop cleanly; this is the content after crash recovery, which its next start does")
	}
	err = f.print(w, what)
	if target, linkErr := os.Readlink(f.path(stateName)); err != nil && linkErr == nil && !isLinkedDir(f.path(stateName)) {
		err = fmt.Errorf("%w; %s is a link to %s (badger.path), which is missing: mount the data store there", err, f.path(stateName), target)
	}
	return errors.Join(overwritten, corrupt, err, w.Flush())
}

// lockStopped checks the format of the data directory of a stopped node, and locks the directory.
func lockStopped(dir string) (*dataDir, error) {
	if err := checkFormat(dir); err != nil {
		return nil, err
	}
	if err := (&dataDir{root: dir}).checkGivenUp(); err != nil {
		return nil, err
	}
	return lockExisting(dir)
}

// recover opens and closes the stores as a start of the node does.
func (f *dataDir) recover(keys [][]byte) error {
	if !f.has(raftName) {
		return lost("the directory %s is gone", f.path(raftName))
	}
	n, err := f.offlineNode(keys)
	if err != nil {
		return err
	}
	if err := n.openStores(context.Background()); err != nil {
		n.closeStores()
		return err
	}
	return n.closeOffline()
}

func (f *dataDir) recoverLog(keys [][]byte) error {
	logs, err := raftstore.Open(raftstore.Config{Dir: f.path(raftName), EncryptionKeys: keys, MinFreeBytes: minFreeBytes, OnFatal: func(error) {}})
	if err != nil {
		return err
	}
	return logs.Close()
}

func (f *dataDir) print(w io.Writer, what Inspection) error {
	id, err := f.readIdentity()
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "node: %s, server %s, created %s\n", id.ID, id.ServerID, id.Created.UTC().Format(time.RFC3339))
	if id.Rejoin != "" {
		fmt.Fprintf(w, "rejoins: cluster %s, as a new server in the place of one that lost its data\n", id.Rejoin)
	}
	if id.Reseeding {
		fmt.Fprintln(w, "unfinished: the data of the former server is being moved aside")
	}
	st, err := cluster.OpenState(f.root)
	if err != nil {
		return err
	}
	fmt.Fprintln(w, st.Describe())
	var describe func([]byte) string
	if what.Log {
		describe = command.DescribeEntry
	}
	fault := raftstore.Inspect(w, f.path(raftName), what.EncryptionKeys, describe)
	return f.peek(what.EncryptionKeys, fault, func(store *snapshot.Store, s *salvage) error {
		return errors.Join(f.printSalvage(w, s, what), printData(w, store, what))
	})
}

// printSalvage prints the fault of the log, unless s is nil. It returns an error if entries are lost, or may be.
func (f *dataDir) printSalvage(w io.Writer, s *salvage, what Inspection) (err error) {
	if s == nil {
		return nil
	}
	fmt.Fprintf(w, "warning: %s. If no other node can rebuild this one, run %s\n", s.warning(), f.recoverCommand(s.n.keys))
	if what.Log {
		err = s.printEntries(w)
	}
	switch {
	case s.known > s.last:
		return errors.Join(err, lost("the Raft log can't bring back the entries %d to %d", s.last+1, s.known))
	case dbdir.Unreadable(s.fault):
		return errors.Join(err, s.fault)
	}
	return err
}

func printData(w io.Writer, store *snapshot.Store, what Inspection) error {
	return store.Peek(func(generation string, l snapshot.Label, r *engine.Reader) error {
		fmt.Fprintf(w, "snapshot in %s: %v\n", generation, l)
		if err := fsm.PrintState(w, l, r); err != nil || !what.Keys {
			return err
		}
		return fsm.PrintKeys(w, r)
	})
}
