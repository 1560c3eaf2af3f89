package maintenance

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// ErrDiverged means that this node must discard its data.
var ErrDiverged = errors.New("this node's data differs from that of a majority of the voters")

const (
	// comparePeriod is how often a node compares its digest with those of the others.
	comparePeriod = 2 * time.Second
	// comparisons is the number of comparisons in a row by which a node must be outvoted.
	comparisons = 2
)

// compareDigests compares the digest of this node's data with those of all other servers periodically. Each node judges
// only itself, so no node has to trust a leader whose own data may be wrong.
//
// Invariant (majority of digests): a node whose digest differs from that of a majority of the voters at the same revision
// stops at once. It serves and leads no more, and its next start discards the data, if a healthy quorum can rebuild it.
// An unconfirmed copy has no vote, because it inherits any error of the node that sent it.
func (j *Jobs) compareDigests() {
	outvoted, reported := 0, ""
	for pause := comparePeriod; wait.For(j.life, pause); {
		var c comparison
		if err := j.cfg.FSM.ConfirmCopy(func() bool {
			servers := j.cfg.Cluster.Statuses(j.life)
			c = compare(j.cfg.ServerID, servers)
			return confirmed(j.cfg.ServerID, servers)
		}); err != nil {
			j.cfg.Logger.Warn("could not record that the installed snapshot agrees with the other nodes", "error", err)
		}
		j.differ.Store(int64(len(c.others)))
		if others := strings.Join(c.others, ", "); others != reported {
			reported = others
			if others != "" {
				j.reportDifference(c)
			}
		}
		pause = wait.UntilTick(comparePeriod)
		if !c.outvoted {
			outvoted = 0
			continue
		}
		if outvoted++; outvoted >= comparisons {
			j.cfg.OnFatal(fmt.Errorf("%w at revision %d", ErrDiverged, c.revision))
			return
		}
		pause = comparePeriod / 10
	}
}

func (j *Jobs) reportDifference(c comparison) {
	text := "the nodes have different data; those that differ from the majority of the voters stop and are rebuilt"
	if !c.majority {
		text = "the data of nodes differs, and no majority of independent voters decides, so all nodes keep their data; " +
			"start the missing voters, or compare the data and replace the nodes that are wrong"
	}
	j.cfg.Logger.Error(text, "revision", c.revision, "differ_from_this_node", strings.Join(c.others, ", "), "majority", c.majority,
		"unconfirmed_copies", strings.Join(c.copies, ", "))
}

// comparison is the result of a comparison of digests at one revision.
type comparison struct {
	revision kv.Revision
	others   []string // the names of servers with another digest than this node
	copies   []string // the names of servers whose data is an unconfirmed copy
	majority bool     // a majority of the voters has the same digest, without counting copies
	outvoted bool     // there is such a majority, and this node has another digest
}

// checkpoint is a moment at which all nodes must have the same data.
type checkpoint struct {
	revision kv.Revision // of this node
	index    uint64      // if it is not 0, the nodes are compared at this log index, and must have the same revision there
}

// checkpoints returns the checkpoints that s has reported. The one at a log index finds a node that has skipped or repeated a
// write. In an idle cluster, such a node never reaches the revision of the others.
func checkpoints(s cluster.ServerStatus) (all []checkpoint) {
	for revision := range s.Digests {
		all = append(all, checkpoint{revision: revision})
	}
	if s.RevisionIndex != 0 {
		all = append(all, checkpoint{s.Revision, s.RevisionIndex})
	}
	return all
}

// state returns a summary of the data of s at the checkpoint. ok is false if s has not reported that checkpoint.
func (at checkpoint) state(s cluster.ServerStatus) (summary string, ok bool) {
	if at.index != 0 {
		return fmt.Sprint(s.Revision), s.RevisionIndex == at.index
	}
	summary, ok = s.Digests[at.revision]
	return summary, ok
}

// compare compares the data of server self with that of the others, at the newest checkpoint at which some differ. A
// checkpoint at which a majority of the voters agrees comes first. The result is zero if no data differs.
func compare(self string, servers []cluster.ServerStatus) (c comparison) {
	own := slices.IndexFunc(servers, func(s cluster.ServerStatus) bool { return s.ServerID == self })
	if own < 0 {
		return c
	}
	voters := countVoters(servers)
	for _, at := range checkpoints(servers[own]) {
		digest, _ := at.state(servers[own])
		now := comparison{revision: at.revision}
		votes := map[string]int{}
		for _, s := range servers {
			other, ok := at.state(s)
			if !ok {
				continue
			}
			if other != digest {
				now.others = append(now.others, s.Name)
			}
			if s.Copy {
				now.copies = append(now.copies, s.Name)
			} else if s.Voter {
				votes[other]++
			}
			if votes[other] > voters/2 {
				now.majority, now.outvoted = true, other != digest
			}
		}
		if len(now.others) > 0 && (now.majority && !c.majority || now.majority == c.majority && at.revision > c.revision) {
			c = now
		}
	}
	return c
}

// confirmed reports whether the data of server self may count as independent although it is a copy. That is so if, at some
// revision, it equals the data of a majority of the voters that are not copies, or the data of all servers. In both cases
// its vote can no longer turn an inherited error against an intact server.
func confirmed(self string, servers []cluster.ServerStatus) bool {
	own := slices.IndexFunc(servers, func(s cluster.ServerStatus) bool { return s.ServerID == self })
	if own < 0 {
		return false
	}
	for rev, digest := range servers[own].Digests {
		equal, votes := 0, 0
		for _, s := range servers {
			if s.Digests[rev] != digest {
				continue
			}
			equal++
			if s.Voter && !s.Copy {
				votes++
			}
		}
		if equal == len(servers) || votes > countVoters(servers)/2 {
			return true
		}
	}
	return false
}

func countVoters(servers []cluster.ServerStatus) (n int) {
	for _, s := range servers {
		if s.Voter {
			n++
		}
	}
	return n
}

// DifferentDigests returns how many other servers had different data at the last comparison.
func (j *Jobs) DifferentDigests() int { return int(j.differ.Load()) }
