package node

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/kv"
)

// served is the replica as the front ends and the probes get it.
type served struct {
	*replica.Replica
	n *Node
}

func (n *Node) served() served { return served{n.replica.Load(), n} }

// Ready adds the check of access. It gives a failed install as the cause of a node that is behind, in place of the
// advice to wait.
func (s served) Ready() []kv.Check {
	checks := append(s.Replica.Ready(), s.n.accessCheck()...)
	index, needBytes, err := s.n.store.InstallFailure()
	applied, _ := s.n.fsm.Applied()
	if err == nil || applied >= index {
		return checks
	}
	cause := err.Error()
	if errors.Is(err, kv.ErrDiskFull) {
		cause += s.n.adviseSpace(needBytes)
	}
	for i, c := range checks {
		switch {
		case c.OK:
		case c.Name == "caught-up", c.Name == kv.CheckServing:
			checks[i].Detail = health.NotInstalled.Of(cause).Detail
		case c.Name == "membership" && applied == 0 && !s.n.Removed(): // only the snapshot names this node
			checks[i] = health.BeingAdded.Of()
		}
	}
	return checks
}

// adviseSpace returns the end of a sentence that names the data that this node no longer needs.
func (n *Node) adviseSpace(needBytes uint64) (advice string) {
	entries, _ := os.ReadDir(n.dir.root) // an error only shortens the advice
	if slices.ContainsFunc(entries, func(e os.DirEntry) bool { return strings.HasPrefix(e.Name(), lostPrefix) }) {
		advice = ", or move the directories " + lostPrefix + "TIME to another disk"
	}
	if needBytes > 0 {
		advice += fmt.Sprintf(". It needs %d MiB, including the space of this node's old data", needBytes>>20+1)
	}
	return advice
}
