package testcluster

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

// An edited node.json looks corrupt. The cluster would not accept the rebuilt node beside the server with its old name, so
// the node must keep its data.
func TestRenamedNodeKeepsItsData(t *testing.T) {
	t.Parallel()
	c := Start(t, 3, seedOf(t))
	n := c.Nodes[2]
	put(t, c, n, "k", "v")
	must(t, n.Stop())
	path := filepath.Join(n.cfg.DataDir, "node.json")
	intact, err := os.ReadFile(path)
	must(t, err)
	name := func(id string) {
		n.cfg.ID = id
		must(t, os.WriteFile(path, bytes.Replace(intact, []byte(`"`+n.ID+`"`), []byte(`"`+id+`"`), 1), 0o600))
	}

	name("renamed")
	staysCorrupt(t, c, n, "belongs to node "+n.ID)

	name(n.ID)
	must(t, n.Start())
	wantMovedAside(t, n, 0)
}
