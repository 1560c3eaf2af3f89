package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/wait"
)

// A rollback by kubeadm, cp or tar writes an older copy over the data directory, and leaves the newer files. The stores
// can take that mixture for the result of a crash. So each start and each stop stores a higher number twice: in the
// file stampName, which such a copy overwrites, and in the name of an empty file, which stays.
const (
	stampName   = "stamp"
	stampPrefix = "stamp-"
	stampPoll   = time.Second
)

func (f *dataDir) stampPath(number int64) string {
	return f.path(raftName, fmt.Sprint(stampPrefix, number))
}

// checkStamps returns the numbers in the names of the stamps, or an error if an older copy has overwritten the
// directory. Files that can't be read prove nothing.
func (f *dataDir) checkStamps() (named []int64, _ error) {
	entries, _ := os.ReadDir(f.path(raftName))
	for _, e := range entries {
		text, isStamp := strings.CutPrefix(e.Name(), stampPrefix)
		if number, err := strconv.ParseInt(text, 10, 64); isStamp && err == nil {
			named = append(named, number)
		}
	}
	text, _ := os.ReadFile(f.path(raftName, stampName))
	stored, _ := strconv.ParseInt(string(text), 10, 64)
	if slices.Contains(named, stored) && slices.Max(named) > stored {
		return nil, lost("an older copy was written over the data directory (to go back to that copy, stop the node, " +
			"move everything out of the directory, and put the copy there again)")
	}
	return named, nil
}

// stamp raises the number. It follows the clock, so that it also exceeds those of a server that this one has replaced.
// The content changes first, so a crash never leaves a higher name.
func (f *dataDir) stamp() error {
	old, err := f.checkStamps()
	if err != nil {
		return err
	}
	next := slices.Max(append(old, time.Now().UnixMilli())) + 1
	if err := files.Replace(f.path(raftName, stampName), fmt.Append(nil, next)); err != nil {
		return err
	}
	if err := os.WriteFile(f.stampPath(next), nil, 0o600); err != nil {
		return err
	}
	for _, number := range old {
		err = errors.Join(err, os.Remove(f.stampPath(number)))
	}
	return errors.Join(err, files.Sync(f.path(raftName)))
}

// watchDisk ends the node if an older copy overwrites its open files, or a mount hides them. Further writes would not
// survive a restart. The check for outdated data shares its timer, so that an idle node wakes only once.
func (n *Node) watchDisk(ctx context.Context) {
	for wait.For(ctx, wait.UntilTick(stampPoll)) {
		_, overwritten := n.dir.checkStamps()
		if err := cmp.Or(n.dir.checkPlace(), overwritten); err != nil {
			n.fatal(err)
			return
		}
		n.restartIfOutdated(ctx)
	}
}
