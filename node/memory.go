package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/storage/dbdir"
)

// In memory mode, the directories raft and state in the data directory are links to directories in Linux' file system in memory. So
// the stores work as on a disk, and their content survives the process but not the machine.
const (
	memoryRoot   = "/dev/shm"
	memoryPrefix = memoryRoot + "/sett-"
	// minMemoryBytes must be free there before a node begins to use it.
	minMemoryBytes = 2 * minFreeBytes
	// memoryTimeout bounds the check that the other nodes have the data of a node that stops.
	memoryTimeout = 10 * time.Second
)

// inMemory returns the directory in memory that the link called name leads to, or "" if it is no such link.
func (f *dataDir) inMemory(name string) string {
	target, err := os.Readlink(f.path(name))
	if err != nil || !strings.HasPrefix(target, memoryPrefix) {
		return ""
	}
	return target
}

// places returns the directories that hold the node's files: the data directory, and the stores in it that are links to other
// places, as in memory mode.
func (f *dataDir) places() []string {
	dirs := []string{f.root}
	for _, name := range []string{raftName, stateName} {
		if _, inside := files.Within(resolved(f.root), resolved(f.path(name))); !inside && isLinkedDir(f.path(name)) {
			dirs = append(dirs, f.path(name))
		}
	}
	return dirs
}

// placeStores makes sure that the directories of the stores are in memory with memory set, and on the disk without. It creates
// missing links. It never moves data.
func (f *dataDir) placeStores(memory bool) error {
	for _, name := range []string{raftName, stateName} {
		path, target := f.path(name), f.inMemory(name)
		_, err := os.Lstat(path)
		switch {
		case !memory && target != "":
			return fmt.Errorf("%s is in memory, but badger.memory_mode is false: set it to true; or, if a quorum of other voters is healthy, start with an empty data directory", path)
		case !memory:
			continue
		case err == nil && target == "":
			return fmt.Errorf("%s is on the disk, but badger.memory_mode is true: set it to false; or, if a quorum of other voters is healthy, start with an empty data directory", path)
		case target != "":
			if err := os.MkdirAll(target, 0o700); err != nil { // the machine has restarted before the node was part of a cluster
				return fmt.Errorf("create %s: %w", target, err)
			}
			continue
		case !errors.Is(err, os.ErrNotExist):
			return err
		}
		free, err := dbdir.FreeBytes(memoryRoot)
		if err != nil {
			return fmt.Errorf("badger.memory_mode needs %s: %w", memoryRoot, err)
		}
		if free < minMemoryBytes {
			return fmt.Errorf("badger.memory_mode needs at least %d MiB free in %s, but has %d MiB: enlarge it (docker: --shm-size 2g; Kubernetes: "+
				"mount an emptyDir of medium Memory there)", minMemoryBytes>>20, memoryRoot, free>>20)
		}
		if target, err = os.MkdirTemp(memoryRoot, filepath.Base(memoryPrefix)); err == nil {
			err = os.Symlink(target, path)
		}
		if err != nil {
			return fmt.Errorf("place %s in memory: %w", path, err)
		}
	}
	return nil
}

// freeMemory deletes the stores that are in memory.
func (f *dataDir) freeMemory() error {
	var errs []error
	for _, name := range []string{raftName, stateName} {
		if target := f.inMemory(name); target != "" {
			errs = append(errs, os.RemoveAll(target), os.Remove(f.path(name)))
		}
	}
	return errors.Join(errs...)
}

// leaveMemory frees the memory of a node that has stopped, if the others have its data.
//
// Invariant (errors destroy nothing): a quorum that does not include this node must confirm that it is healthy. So if all
// nodes stop at the same time, a majority keeps the data, and the cluster continues when they start again.
func (n *Node) leaveMemory() {
	ctx, cancel := context.WithTimeout(context.Background(), memoryTimeout)
	defer cancel()
	if _, missing := n.confirmQuorum(ctx); missing != nil {
		n.log.Warn("this node's data stays in memory until the next start, because the others may need it", "folder", n.dir.path(stateName), "because", missing)
		return
	}
	n.logErr("free the memory of the data", n.dir.freeMemory())
}
