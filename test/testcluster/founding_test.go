package testcluster

import (
	"bytes"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

// launchAndIsolate starts three nodes, and cuts off the first one that logs message. It returns that node.
func launchAndIsolate(t *testing.T, message string) (*Cluster, *Node) {
	var once sync.Once
	var first *Node
	cut := make(chan struct{})
	c := launch(t, 3, seedOf(t), func(n *Node) {
		n.log.line.Store(new(func(line []byte) {
			if bytes.Contains(line, []byte(message)) {
				once.Do(func() {
					first = n
					n.cluster.Net.Isolate(n.ID, n.cluster.others(n.ID)...)
					close(cut)
				})
			}
		}))
	})
	awaitClosed(t, cut, time.Minute, "no node logged: "+message)
	return c, first
}

// The first leader of a cluster is cut off as soon as it is ready for requests, and never returns. The feature level can't
// rise without it, so the cluster must have it by then.
func TestNewClusterKeepsItsFeaturesWithoutItsFirstLeader(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c, first := launchAndIsolate(t, "ready to lead")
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

// A founder is away at the first election, so the cluster begins at the first feature level, which has no undo window.
// It gets its window later, although it has data by then and no process remembers its beginning.
func TestNewClusterGetsItsUndoWindowWhenAFounderReturns(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for retention, window := range map[time.Duration]time.Duration{time.Hour: 24 * time.Hour, time.Minute: time.Minute} {
		t.Run(retention.String(), func(t *testing.T) {
			t.Parallel()
			checkLateUndoWindow(t, retention, window)
		})
	}
}

// checkLateUndoWindow sets the history's retention while a founder is away, and expects an undo window after its return.
func checkLateUndoWindow(t *testing.T, retention, window time.Duration) {
	c, absent := launchAndIsolate(t, "elected leader")
	present := c.except(absent)
	put(t, c, present[0], "a", "v")
	c.Await(time.Minute, "the change of the retention", func() error {
		_, err := present[0].Running().Replica().Own().SetSettings(t.Context(), kv.SettingsChange{HistoryRetention: &retention}, new(request.Trace))
		return err
	})
	if levelOf(present[0]) == nil {
		t.Fatalf("the cluster has the newest feature level without %s", absent.ID)
	}
	for _, n := range present {
		must(t, n.Kill())
	}
	for _, n := range present {
		must(t, n.Start())
	}
	c.Net.Heal()
	for _, n := range c.Nodes {
		var s kv.ClusterSettings
		c.Await(time.Minute, "the settings of the third level", func() error {
			if s = n.Running().Replica().Settings(); s.MaxRevisionKeys == 0 {
				return fmt.Errorf("%s has %+v", n.ID, s)
			}
			return nil
		})
		if s.UndoWindow != window {
			t.Errorf("%s has an undo window of %v, want %v", n.ID, s.UndoWindow, window)
		}
	}
}

// Raft's own timer would begin the election only after an hour. A disk that is started again may be from before the
// cluster grew, so the real leader must get the time to reach it.
func TestOnlyVoterElectsItselfAtOnceOnlyWhenItForms(t *testing.T) {
	t.Parallel()
	for name, nonvoter := range map[string]bool{"alone": false, "with a nonvoter": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := StartWith(t, 1, seedOf(t), func(n *Node) { n.heartbeat = time.Hour })
			founder := c.Nodes[0]
			if nonvoter {
				replica := addNode(t, c)
				replica.cfg.Nonvoter = true
				check.Must(t, replica.Start())
				c.AwaitReady(time.Minute)
			}
			check.Must(t, founder.Stop())
			check.Must(t, founder.Start())
			for brief := within(t, 2*time.Second); wait.For(brief, 10*time.Millisecond); {
				if founder.Running().Consensus().IsLeader() {
					t.Fatal("the voter has elected itself after a restart")
				}
			}
		})
	}
}
