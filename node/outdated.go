package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/storage/dbdir"
)

// An install keeps the old data until the new data is complete. A follower with 6 GB of outdated data on a disk of
// 10 GB can therefore never install a snapshot of 6 GB. It is rebuilt like a corrupt node, except that its data is
// deleted: it stops, gets a new identity, and joins its cluster again as an empty nonvoter. The decision is not stored,
// so a crash before the new identity changes nothing.

// quorumTimeout bounds the check that the other voters can rebuild this node.
const quorumTimeout = 10 * time.Second

// needsOwnSpace reports whether this node lacks a snapshot that fits its disk only in place of its own stores.
func (n *Node) needsOwnSpace() bool {
	index, needBytes, _ := n.store.InstallFailure()
	if needBytes == 0 {
		return false
	}
	applied, _ := n.fsm.Applied()
	return applied > 0 && applied < index && n.dir.fitsOnlyAlone(needBytes)
}

// fitsOnlyAlone reports whether the disk of the data store has needBytes free without the stores, but not with them.
func (f *dataDir) fitsOnlyAlone(needBytes uint64) bool {
	free, err := dbdir.FreeBytes(f.path(stateName))
	data, statErr := os.Stat(f.path(stateName))
	if err != nil || statErr != nil || free >= needBytes {
		return false
	}
	for _, store := range []string{stateName, raftName} {
		if info, err := os.Stat(f.path(store)); err != nil || !files.SameVolume(data, info) {
			continue
		}
		names, _ := ownEntries(f.path(store)) // only directories that can be measured count
		for _, name := range names {
			size, _ := files.DirBytes(f.path(store, name))
			free += size
		}
	}
	return free >= needBytes
}

// mayDeleteOutdated reports whether this node needs the space of its stores, and a quorum can rebuild it.
func (n *Node) mayDeleteOutdated(ctx context.Context) (clusterID string, ok bool) {
	if !n.needsOwnSpace() {
		return "", false
	}
	ctx, cancel := context.WithTimeout(ctx, quorumTimeout)
	defer cancel()
	clusterID, missing := n.confirmQuorum(ctx, n.recordedSeeds()...)
	return clusterID, missing == nil
}

// restartIfOutdated asks for a restart if deleteOutdated can be expected to succeed.
func (n *Node) restartIfOutdated(ctx context.Context) {
	if n.restarting.Load() {
		return
	}
	if _, ok := n.mayDeleteOutdated(ctx); ok {
		n.log.Warn("the leader's snapshot fits this disk only in place of the outdated data; this node restarts")
		n.requestRestart()
	}
}

// deleteOutdated deletes the data of a stopped node that has asked for a restart, if it still needs the space.
//
// Invariant (errors destroy nothing): the leader confirms its quorum again, which can't include a stopped node. That
// quorum has committed the snapshot's last entry, and so it has every write that this node has helped to commit.
func (n *Node) deleteOutdated(ctx context.Context) error {
	if !n.restarting.Load() {
		return nil
	}
	clusterID, ok := n.mayDeleteOutdated(ctx)
	if !ok {
		return nil
	}
	n.log.Warn("this node deletes its outdated data, and comes back as a new server", "server_id", n.identity.ServerID)
	// Invariant (one identity, one log): the old identity ends before the first file is deleted.
	id, err := n.dir.writeIdentity(deletingIdentity(n.cfg.ID, clusterID))
	if err == nil {
		_, err = n.dir.deleteStores(id)
	}
	return err
}

// deletingIdentity returns the identity of a new server that has yet to delete the data of the one before it.
func deletingIdentity(name, rejoin string) identity {
	id := newIdentity(name, rejoin)
	id.Reseeding, id.Deleting = true, true
	return id
}

// deleteStores deletes the data of the server before id, and clears id.Deleting. It can be repeated after a crash.
func (f *dataDir) deleteStores(id identity) (identity, error) {
	if err := errors.Join(f.removeMarker(clusterName), f.emptyStore(raftName), f.emptyStore(stateName)); err != nil {
		return identity{}, fmt.Errorf("delete the outdated data: %w", err)
	}
	id.Reseeding, id.Deleting = false, false
	return f.writeIdentity(id)
}

// ownEntry matches the names that a node makes in the directories of its stores, and their temporary forms.
var ownEntry = map[string]*regexp.Regexp{
	stateName: regexp.MustCompile(`^(CURRENT|gen-[0-9a-f]{16}|server-[0-9a-f-]{36})` + temporaryForm),
	raftName:  regexp.MustCompile(`^(log|stable|votes|stamp(-\d+)?)` + temporaryForm),
}

var temporaryForm = "(" + regexp.QuoteMeta(files.TempSuffix) + `|\.deleted-\w+)?$`

// ownEntries is storeEntries without the files of others. A store may be the root of a volume.
func ownEntries(dir string) ([]string, error) {
	names, err := storeEntries(dir)
	own := ownEntry[filepath.Base(dir)]
	return slices.DeleteFunc(names, func(name string) bool { return !own.MatchString(name) }), err
}

// emptyStore durably deletes the files of a store. Its directory stays, because it may be a link or a mount point.
func (f *dataDir) emptyStore(store string) error {
	names, err := ownEntries(f.path(store))
	for _, name := range names {
		err = errors.Join(err, os.RemoveAll(f.path(store, name)))
	}
	if synced := files.Sync(f.path(store)); !errors.Is(synced, os.ErrNotExist) {
		err = errors.Join(err, synced)
	}
	return err
}

// checkGivenUp returns an error if the node has given up its data, and has not started since.
func (f *dataDir) checkGivenUp() error {
	id, _ := f.readIdentity() // the caller reports the error
	if id.Deleting || id.Rejoin != "" && !id.Reseeding && !f.has(clusterName) && f.isEmpty(stateName) {
		return fmt.Errorf("data directory %s holds no data of a cluster: its node has given up its data, and gets a new "+
			"copy from cluster %s at its next start; use the directory of another node", f.root, id.Rejoin)
	}
	return nil
}

func (f *dataDir) isEmpty(store string) bool {
	names, err := ownEntries(f.path(store))
	return err == nil && len(names) == 0
}
