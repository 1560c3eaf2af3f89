package node

// isUnused reports whether no key was ever written in this node's cluster.
func (n *Node) isUnused() bool {
	info := n.fsm.Info()
	return info.Revision == 1 && info.Keys == 0
}

// Restart returns a channel that is closed if the node lost its data, formed a new, empty cluster, and then learned
// that it was a member of another one. The caller should then call Shutdown and Open, and the node rejoins its earlier
// cluster.
func (n *Node) Restart() <-chan struct{} { return n.restart }

// askForRestart implements cluster.Config.Rejoin.
func (n *Node) askForRestart(clusterID string) {
	if n.isUnused() && n.rejoin.CompareAndSwap(nil, &clusterID) {
		close(n.restart)
	}
}

// giveUpUnusedCluster moves the data of a stopped node aside if the node has asked for a restart.
//
// Invariant (errors destroy nothing): the node keeps a cluster in which a key was written, also if that write was in
// flight when the node asked.
func (n *Node) giveUpUnusedCluster() error {
	clusterID := n.rejoin.Load()
	if clusterID == nil || !n.isUnused() {
		return nil
	}
	n.log.Warn("this node gives up its empty cluster, and rejoins its earlier one", "cluster", *clusterID)
	_, err := n.dir.reseed(n.cfg.ID, *clusterID)
	return err
}
