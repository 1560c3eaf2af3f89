package node

import (
	"fmt"
	"strings"

	"github.com/settkv/sett/consensus"
	"github.com/settkv/sett/internal/base/files"
)

// lostWritesName is the file in the data directory that says why the node must not rejoin its cluster with this data.
const lostWritesName = "LOST-WRITES"

// keepLostWrites records that this node has acknowledged writes that its cluster lacks, and returns cause with the remedy.
// The record keeps the node from starting. Otherwise it would serve its data again until a leader reaches it, and after a
// power cut it might no longer know that its entries were committed.
func (n *Node) keepLostWrites(cause error) error {
	n.logErr("record that the cluster has lost writes", files.Replace(n.dir.path(lostWritesName), []byte(cause.Error()+"\n")))
	return n.dir.adviseExport(cause)
}

// checkLostWrites returns an error if an earlier run has called keepLostWrites.
func (f *dataDir) checkLostWrites() error {
	text, found, err := f.marker(lostWritesName)
	if !found {
		return err
	}
	detail := strings.TrimPrefix(text, consensus.ErrLostWrites.Error())
	return f.adviseExport(fmt.Errorf("%w%s", consensus.ErrLostWrites, detail))
}

// releaseLostWrites lets the node start again. It must no longer belong to the cluster that has lost the writes.
func (f *dataDir) releaseLostWrites() error {
	return f.removeMarker(lostWritesName)
}

func (f *dataDir) adviseExport(cause error) error {
	return fmt.Errorf("%w. This node has kept them. To export them, run `sett node recover --data-dir %s --yes`, start the node with "+
		"an http-addr and an etcd-addr that no client uses, and run `sett export` there. To rejoin the cluster, move the data directory away",
		cause, shellWord(f.root))
}
