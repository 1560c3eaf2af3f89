package fsm

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot"
)

// errCatchingUp rejects a snapshot while Raft delivers entries that the data store already contains. Invariant (label
// fits content): the label would name an older entry than the data.
var errCatchingUp = errors.New("the state machine is still being delivered entries that it has; try again later")

// labelLocked commits all state that is only in memory and returns a label that describes it.
func (f *FSM) labelLocked() (snapshot.Label, error) {
	if err := f.err(); err != nil {
		return snapshot.Label{}, err
	}
	if f.delivered < f.state.Index {
		return snapshot.Label{}, errCatchingUp
	}
	if err := f.commitState(); err != nil {
		return snapshot.Label{}, err
	}
	return snapshot.Label{
		Index: f.delivered, Term: f.deliveredTerm,
		Configuration: f.configuration, ConfigurationIndex: f.configurationIndex,
		Applied: f.state.Index, Revision: uint64(f.state.Rev), State: f.staging.Encode(),
		ClusterID: f.metadata.clusterID, ServerID: f.labelServer(), Time: time.Now().UTC(),
	}, nil
}

// commitState commits all state that is only in memory.
func (f *FSM) commitState() error {
	b, err := f.newBatch()
	if err != nil {
		return err
	}
	defer b.close()
	b.changed = true
	if f.covered != f.state.Rev {
		f.checkpoint(b.w) // a snapshot is verified against the stored digest
	}
	err = b.flush()
	if err != nil {
		f.fatal(err)
	}
	return err
}

// labelServer returns the server id for a new label. If nothing was delivered after the newest snapshot, it keeps that
// snapshot's id. For an installed snapshot this is the sender's, because this server has no log up to that entry.
func (f *FSM) labelServer() string {
	if old, ok := f.store.Label(); ok && old.Index >= f.delivered {
		return old.ServerID
	}
	return f.cfg.ServerID
}

// Label returns a label of the current state for a Raft snapshot, and the database that contains it. It copies no data.
func (f *FSM) Label() (snapshot.Label, *engine.Engine, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.replayed != 0 { // Raft would give the label the index of an earlier entry
		return snapshot.Label{}, nil, errCatchingUp
	}
	l, err := f.labelLocked()
	return l, f.store.Engine(), err
}

// Capture implements snapshot.Source. It returns a reader of the newest commit, and the label of exactly that content.
func (f *FSM) Capture() (snapshot.Label, *engine.Reader, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.replayLocked(); err != nil {
		return snapshot.Label{}, nil, err
	}
	l, err := f.labelLocked()
	if err != nil {
		return l, nil, err
	}
	// The newest snapshot can end with entries that Raft does not deliver, such as the first one of a term.
	if taken, ok := f.store.Label(); ok && taken.Index > l.Index {
		l.Index, l.Term = taken.Index, taken.Term
	}
	r, err := f.store.Engine().Read()
	if err != nil {
		return l, nil, fmt.Errorf("capture revision %d: %w", f.state.Rev, err)
	}
	return l, r, nil
}

// Admit implements snapshot.Source. It rejects a late snapshot that would take back entries that this server has
// applied or acknowledged.
//
// A snapshot can arrive after its leader has given up on the message, sent the snapshot again, and had new entries
// acknowledged, all in one term. raft v1.8.0 compares only the term. After the install it would delete the whole log
// and still claim the log's old last entry in elections.
//
// If the log continues the snapshot, the leader may have committed the later entries with this server's help, so the
// snapshot is rejected. If the log has another term at the snapshot's last entry, its tail conflicts with committed
// entries. So the tail was never committed and may be deleted. If the log ends at the snapshot or before it, nothing
// can be lost, and a retried install succeeds.
//
// A leader needs no snapshot for a server whose log continues it: package consensus asks the server first.
func (f *FSM) Admit(l snapshot.Label) error {
	if applied, _ := f.Applied(); applied > l.Index {
		return kv.Errorf(kv.CodeConflict, "the snapshot ends at entry %d, this server has applied entry %d", l.Index, applied)
	}
	if f.cfg.Log == nil {
		return nil
	}
	first, last := f.cfg.Log.Bounds()
	if last <= l.Index {
		return nil
	}
	if first <= l.Index {
		term, err := f.cfg.Log.Term(l.Index)
		if err != nil {
			return fmt.Errorf("read entry %d: %w", l.Index, err)
		}
		if term != l.Term {
			return nil
		}
	}
	return kv.Errorf(kv.CodeConflict, "the snapshot ends at entry %d, this server's log continues it up to %d", l.Index, last)
}

// IsCopy reports whether this node's data came with another server's snapshot and is not confirmed yet. To learn whether
// digests are those of a copy, call it after Digests.
func (f *FSM) IsCopy() bool { return f.store.Copy() != "" }

// ConfirmCopy calls agrees, which compares the digests of this node with those of others. If it returns true and the data
// is a copy, the copy is confirmed. Data that is installed meanwhile stays unconfirmed.
func (f *FSM) ConfirmCopy(agrees func() bool) error {
	generation := f.store.Copy()
	switching := f.pub.Load().switching // the published digest is then still that of the replaced data
	if !agrees() || generation == "" || switching {
		return nil
	}
	return f.store.ConfirmCopy(generation)
}

// Install switches to the database of a received snapshot; stream contains its name. An error before the switch leaves
// the old state. An error after the switch is fatal, and so is data of a newer version.
func (f *FSM) Install(stream io.Reader) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.cfg.Phase("install", true)
	defer f.cfg.Phase("install", false)
	if err := f.err(); err != nil {
		return err
	}
	id, err := snapshot.PendingID(stream)
	if err != nil {
		return fmt.Errorf("install: %w", err)
	}
	next, err := mvcc.DecodeState(f.store.PendingState(id))
	if err == nil {
		err = f.enter(next.Level)
	}
	if err != nil {
		err = fmt.Errorf("install: %w", err)
		if errors.Is(err, kv.ErrUnknownVersion) {
			f.fatal(err)
		}
		return err
	}
	// Readers that find the database closed get an error that says to try again.
	f.switching = true
	f.generation++
	f.publish()
	_, err = f.store.Switch(id, func() {
		// The sender may have been trimming its history. The part before its oldest revision can have gaps.
		f.holds.drop(next.Compact)
	})
	f.switching = false
	if err != nil {
		f.publish()
		return fmt.Errorf("install: %w", err)
	}
	if err := f.load(); err != nil {
		err = fmt.Errorf("load installed snapshot: %w", err)
		f.fatal(err)
		return err
	}
	return nil
}
