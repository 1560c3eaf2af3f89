package testcluster

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/node"
)

// The disk of one node goes back in time while the only other node with the last writes is down. The remaining two can't
// know that, and go on. The third must not serve beside them, and must keep the writes so that they can be exported.
func TestNodeKeepsWritesThatItsClusterHasLost(t *testing.T) {
	t.Parallel()
	t.Run("log", func(t *testing.T) { loseWrites(t, false) })
	t.Run("snapshot", func(t *testing.T) { loseWrites(t, true) })
}

// loseWrites lets the last node with some writes return. With snapshot, the others have dropped their logs by then.
func loseWrites(t *testing.T, snapshot bool) {
	t.Parallel()
	c := StartWith(t, 3, seedOf(t), func(n *Node) {
		if snapshot {
			n.cfg.TrailingLogs = 0
		}
	})
	witness, reverted, lagging := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	c.Await(time.Minute, "the newest feature level", func() error { return levelOf(reverted) })
	saved := t.TempDir() + "/saved"
	must(t, reverted.Stop(), os.CopyFS(saved, os.DirFS(reverted.cfg.DataDir)), reverted.Start())
	c.AwaitReady(60 * time.Second)
	must(t, lagging.Stop())
	const writes = 20
	for i := range writes {
		put(t, c, witness, fmt.Sprint("acknowledged/", i), "v")
	}
	c.Await(30*time.Second, "the witness to apply the writes", func() error {
		if keys := witness.Running().FSM().Info().Keys; keys != writes {
			return fmt.Errorf("it has %d keys", keys)
		}
		return nil
	})
	must(t, reverted.Kill(), witness.Kill(), os.RemoveAll(reverted.cfg.DataDir), os.Rename(saved, reverted.cfg.DataDir))
	must(t, reverted.Start(), lagging.Start())
	for i := 0; snapshot && i < 2*writes; i++ { // the terms that follow begin behind the witness's log
		put(t, c, lagging, "later", "v")
	}
	// Each election raises the term. The witness then has no newer term than the others, and does not depose their leader.
	for term := termOf(t, witness); ; {
		put(t, c, lagging, "later", "v")
		leader := c.Leader().Running().Consensus()
		if leader.Term() > term+1 {
			break
		}
		_ = leader.Transfer(t.Context(), "") // the loop repeats a transfer that has failed
	}
	for _, n := range []*Node{reverted, lagging} {
		if snapshot {
			put(t, c, n, "later", "v")
			_, err := n.Running().Consensus().Snapshot(t.Context())
			must(t, err)
		}
	}

	must(t, witness.Start())
	awaitClosed(t, witness.Running().Done(), 60*time.Second, "the witness goes on beside a leader that lacks its writes")
	for _, err := range []error{witness.Stop(), witness.Start()} {
		text := fmt.Sprint(err)
		if !strings.HasPrefix(text, "acknowledged writes were lost") || !strings.Contains(text, "recover --data-dir "+witness.cfg.DataDir) {
			t.Fatalf("the witness stays down because of: %v", err)
		}
	}
	put(t, c, lagging, "later", "v")

	must(t, node.Recover(t.Context(), witness.cfg.DataDir, nil), witness.Start())
	put(t, c, witness, "recovered", "v")
	if keys := witness.Running().FSM().Info().Keys; keys != writes+1 {
		t.Errorf("the recovered witness has %d keys, want %d", keys, writes+1)
	}
}

// termOf returns the term of the last log entry of a stopped node.
func termOf(t *testing.T, n *Node) uint64 {
	t.Helper()
	term, _, err := node.LastEntry(n.cfg.DataDir, nil)
	must(t, err)
	return term
}
