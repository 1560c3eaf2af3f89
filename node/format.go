package node

import (
	"errors"
	"fmt"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node/format1"
	"github.com/settkv/sett/raftstore"
	"github.com/settkv/sett/snapshot"
)

// The keys in the stable store that this package reads.
const (
	termKey  = "CurrentTerm"
	ownerKey = "ServerID" // see Node.claimLog
)

// Errors about a data directory that only Upgrade may open.
var (
	errFormat1     = errors.New("has format 1, which an earlier version of sett wrote")
	errInterrupted = errors.New("is in the middle of an interrupted upgrade")
)

func needsUpgrade(dir string, cause error) error {
	return fmt.Errorf("data directory %s %w: run sett node upgrade --data-dir %s (see its --help first)", dir, cause, shellWord(dir))
}

// checkFormat returns an error if the data directory dir has an earlier or a later format than this version writes. It only
// reads, and must be called before anything in the directory is written.
//
// Only an intact file tells a format. checkFormat ignores a file that is missing, corrupt or unreadable; the code that opens
// the stores reports it.
func checkFormat(dir string) error {
	f := &dataDir{root: dir}
	if f.switching() {
		return needsUpgrade(dir, errInterrupted)
	}
	_, identityErr := f.readIdentity()
	state, stateErr := cluster.OpenState(dir)
	if stateErr == nil {
		stateErr = fsm.CheckLevel(state.FeatureLevel())
	}
	label, labelled, labelErr := snapshot.PeekLabel(f.path(stateName))
	votes, votesErr := raftstore.PeekVotes(f.path(raftName))
	if errors.Is(votesErr, raftstore.ErrVotesFormat) {
		votesErr = fmt.Errorf("the votes in %s were %w", f.path(raftName), kv.ErrUnknownVersion)
	}
	for _, err := range []error{identityErr, stateErr, labelErr, votesErr} {
		if errors.Is(err, kv.ErrUnknownVersion) {
			return err
		}
	}
	// Format 1 stores no format number. It is recognised by its label or, without a label, by a stored term that has no
	// owner.
	if labelled && format1.IsLabel(label) || !labelled && votes[termKey] != nil && votes[ownerKey] == nil {
		return needsUpgrade(dir, errFormat1)
	}
	// Without a label and without votes, only the data store tells. It can be opened read-only after a clean stop.
	if votesErr != nil && !f.has(runningName) && format1.HasData(dir) {
		return needsUpgrade(dir, errFormat1)
	}
	return nil
}
