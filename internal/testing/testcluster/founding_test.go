package testcluster

import (
	"bytes"
	"net/http"
	"sync"
	"testing"
	"time"
)

// The first leader of a cluster is cut off as soon as it is ready for requests, and never returns. The feature level can't
// rise without it, so the cluster must have it by then.
func TestNewClusterKeepsItsFeaturesWithoutItsFirstLeader(t *testing.T) {
	t.Parallel()
	var once sync.Once
	var first *Node
	cut := make(chan struct{})
	c := launch(t, 3, seedOf(t), func(n *Node) {
		n.log.line.Store(new(func(line []byte) {
			if bytes.Contains(line, []byte("ready to lead")) {
				once.Do(func() {
					first = n
					n.cluster.Net.Isolate(n.ID, n.cluster.others(n.ID)...)
					close(cut)
				})
			}
		}))
	})
	awaitClosed(t, cut, time.Minute, "no leader became ready")
	must(t, first.Kill())
	for _, n := range c.except(first) {
		put(t, c, n, "a", "v")
		c.insist(n, Request{Method: http.MethodGet, Path: "/v1/kv/a"}) // the node has then applied the log
		must(t, levelOf(n))
		if s := n.Running().Replica().Settings(); s.UndoWindow != 24*time.Hour {
			t.Errorf("%s has no undo window of a day: %+v", n.ID, s)
		}
	}
}
