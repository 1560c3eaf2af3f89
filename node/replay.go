package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/kv"
)

// Lock keeps nodes out of the data directory dir until the result is closed. It creates a missing directory, and fails
// if a node runs there.
func Lock(dir string) (io.Closer, error) {
	f, err := openDataDirWith(dir, Options{SharedDataDir: true})
	if err != nil {
		return nil, adviseOwner(err, dir)
	}
	return f.lock, nil
}

// Replay applies the log of a stopped node to a copy of its data. The original can't take the entries, because the
// last ones may be uncommitted. Replay is not an API for other programs.
type Replay struct {
	// Index and Term are those of the last entry that the copy has applied. Last is the last entry of the log.
	Index, Term, Last uint64

	n *Node
}

// OpenReplay copies the data directory dir into the empty directory scratch, and opens the copy. keys are its
// encryption keys. The caller holds the Lock of dir, and removes scratch.
func OpenReplay(ctx context.Context, dir, scratch string, keys [][]byte) (*Replay, error) {
	f := &dataDir{root: dir}
	if err := errors.Join(checkFormat(dir), f.checkLostWrites(), unusable(f.diverged())); err != nil {
		return nil, err
	}
	if err := f.copyTo(scratch); err != nil {
		return nil, fmt.Errorf("copy the node's data: %w", err)
	}
	n, err := openSurvivor(ctx, scratch, keys)
	if err != nil {
		return nil, err
	}
	r := &Replay{n: n}
	if err := r.begin(); err != nil {
		r.Close()
		return nil, unusable(err)
	}
	return r, nil
}

// copyTo copies the files that openSurvivor needs.
func (f *dataDir) copyTo(to string) error {
	logBytes, logErr := files.DirBytes(f.path(raftName))
	stateBytes, stateErr := files.DirBytes(f.path(stateName))
	free, err := dbdir.FreeBytes(to)
	if err := errors.Join(logErr, stateErr, err); err != nil {
		return err
	}
	if need := logBytes + stateBytes + minFreeBytes; free < need {
		return kv.Errorf(kv.CodeDiskFull, "the disk has %d MiB free, and the copy needs %d MiB", free>>20, need>>20+1)
	}
	for _, name := range []string{lockName, identityName, clusterName, verifyName} {
		if err := files.CopySparse(f.path(name), filepath.Join(to, name)); err != nil && f.has(name) {
			return err
		}
	}
	for _, name := range []string{raftName, stateName} {
		if err := os.Mkdir(filepath.Join(to, name), 0o700); err != nil {
			return err
		}
		if err := files.CopyTree(f.path(name), filepath.Join(to, name)); err != nil {
			return err
		}
	}
	return nil
}

func (r *Replay) begin() (err error) {
	if err := r.n.reconcileLog(); err != nil {
		return err
	}
	s := r.n.survivor()
	// The entries that the data has bring back the staged chunks, and the last one may be applied only in part.
	r.Index, r.Term = s.Index, s.Term
	for applied, _ := r.n.fsm.Applied(); r.Index < applied; {
		if _, err := r.Next(); err != nil {
			return err
		}
	}
	_, r.Last, err = s.Last()
	return err
}

// Next applies the entry after Index, and reports whether it is a Raft configuration.
func (r *Replay) Next() (configuration bool, err error) {
	r.Index++
	r.Term, configuration, err = r.n.survivor().Deliver(r.Index, fsm.RaftFSM{FSM: r.n.fsm})
	return configuration, errors.Join(err, r.n.Err())
}

// FSM returns the copy's state machine.
func (r *Replay) FSM() *fsm.FSM { return r.n.fsm }

// ServerID returns the node's id in the Raft configuration.
func (r *Replay) ServerID() string { return r.n.identity.ServerID }

// Servers returns the Raft configuration at Index.
func (r *Replay) Servers() ([]roster.Server, error) { return r.n.survivor().Servers(r.Index) }

// Close closes the copy. It is idempotent.
func (r *Replay) Close() {
	r.n.closeStores()
	_ = r.n.dir.close() // nobody uses the copy again
}
