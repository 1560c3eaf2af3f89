package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/cluster/formation"
	"github.com/settkv/sett/cluster/gossip"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

// testWorld returns the knowledge of leader a of cluster X, which has been ready for a long time.
// The other servers are voters with records, seen by gossip and live.
func testWorld(ids ...string) *world {
	w := &world{
		now: noon, self: "a", clusterID: "X", readySince: noon.Add(-time.Hour), peers: map[string]gossip.Sighting{},
		records: map[string]roster.MemberRecord{},
		contact: map[string]time.Time{}, match: map[string]uint64{}, commit: 1000, caughtUp: map[string]time.Time{}, failed: map[string]bool{}, leaving: map[string]bool{},
		replaceAfter: 30 * time.Second, liveWithin: 3 * time.Second,
	}
	for _, id := range ids {
		w.join(id, true)
	}
	return w
}

func testFounder(id string) formation.Founder {
	p := testPeer(id)
	return formation.Founder{ID: id, Name: p.Name, RaftAddr: p.RaftAddr, HTTPAddr: p.HTTPAddr}
}

func testPeer(id string) gossip.Sighting {
	m := gossip.Meta{Name: "name-" + id, RaftAddr: id + ":7000", HTTPAddr: id + ":8080"}
	return gossip.Sighting{Meta: m, ServerID: id, GossipAddr: id + ":7946"}
}

func (w *world) join(id string, voter bool) {
	p := testPeer(id)
	p.ClusterID = w.clusterID
	w.peers[id] = p
	w.servers = append(w.servers, roster.Server{ID: id, Addr: p.RaftAddr, Voter: voter})
	w.records[id] = roster.MemberRecord{ServerID: id, ID: p.Name, HTTPAddr: p.HTTPAddr, GossipAddr: p.GossipAddr}
	w.contact[id] = w.now
	w.match[id] = w.commit
}

// lose removes a server from gossip and sets its last Raft contact to d ago.
func (w *world) lose(id string, d time.Duration) {
	delete(w.peers, id)
	w.contact[id] = w.now.Add(-d)
}

// newcomer adds a node to gossip that is not in the configuration.
func (w *world) newcomer(id, name string) {
	p := testPeer(id)
	p.Name = name
	w.peers[id] = p
}

// show renders steps for comparison.
func show(steps []step) string {
	var out []string
	for _, s := range steps {
		switch s.kind {
		case stepRecord:
			out = append(out, "record "+s.record.ServerID)
		case stepTell:
			out = append(out, "tell "+s.peer.ServerID)
		case stepRefuse:
			out = append(out, fmt.Sprintf("refuse %s clash=%v", s.peer.ServerID, s.clash))
		case stepAddress:
			out = append(out, "move "+s.server.ID+" to "+s.server.Addr)
		case stepPromote:
			out = append(out, "promote "+s.server.ID)
		case stepDemote:
			out = append(out, "demote "+s.server.ID)
		case stepReplace:
			out = append(out, "replace "+s.server.ID+" by "+s.peer.ServerID)
		case stepInvite:
			out = append(out, "invite "+s.peer.ServerID)
		case stepRemove:
			out = append(out, "remove "+s.server.ID)
		}
	}
	return strings.Join(out, ", ")
}

// Invariant (a lost disk is a new server): a new server replaces the old one of its name only
// after replace-after or at its address, and only if the others are a quorum.
func TestWipedNodeIsReplacedOnlyAfterSilence(t *testing.T) {
	const minute = time.Minute
	refused, clash, replaced := "refuse new clash=false", "refuse new clash=true", "replace c by new"
	elected := func(w *world, ago, absence time.Duration) {
		delete(w.peers, "c")
		delete(w.contact, "c")
		w.readySince, w.absence = noon.Add(-ago), map[string]time.Duration{"c": absence}
	}
	atItsAddress := func(w *world) {
		p := w.peers["new"]
		p.RaftAddr = "c:7000"
		w.peers["new"] = p
	}
	tests := []struct {
		name   string
		change func(w *world)
		want   string
	}{
		{"gone since an earlier term", func(w *world) { elected(w, 5*time.Second, minute) }, replaced},
		{"gone briefly, since an earlier term", func(w *world) { elected(w, 5*time.Second, 20*time.Second) }, refused},
		{"the new leader has not tried it yet", func(w *world) { elected(w, time.Second, minute) }, refused},
		{"only gossip has missed it for long", func(w *world) {
			elected(w, 10*time.Second, minute)
			w.contact["c"] = noon.Add(-5 * time.Second)
		}, refused},
		{"emptied at its address", func(w *world) { atItsAddress(w); w.contact["c"] = noon.Add(-4 * time.Second) }, replaced},
		{"emptied at its address, with a new leader", func(w *world) { atItsAddress(w); elected(w, 0, 0) }, replaced},
		{"advertises the address of a live one", atItsAddress, clash},
		{"emptied at its address, without a quorum", func(w *world) {
			atItsAddress(w)
			w.lose("b", minute)
			w.lose("c", minute)
		}, refused},
		{"silent for long", func(w *world) { w.lose("c", minute) }, replaced},
		{"never heard of in this term", func(w *world) { w.lose("c", 0); delete(w.contact, "c") }, replaced},
		{"just silent", func(w *world) { w.lose("c", 5*time.Second) }, refused},
		{"nearly", func(w *world) { w.lose("c", 30*time.Second-1) }, refused},
		{"exactly", func(w *world) { w.lose("c", 30*time.Second) }, replaced},
		{"the leader is new", func(w *world) { w.lose("c", minute); w.readySince = noon.Add(-10 * time.Second) }, refused},
		{"the leader is new and never heard of it", func(w *world) {
			w.lose("c", 0)
			delete(w.contact, "c")
			w.readySince = noon.Add(-10 * time.Second)
		}, refused},
		{"Raft hears it, gossip does not", func(w *world) { w.lose("c", 0) }, clash},
		{"gossip sees it, Raft does not", func(w *world) { w.contact["c"] = noon.Add(-minute) }, clash},
		{"gossip sees it, Raft not for long", func(w *world) { w.contact["c"] = noon.Add(-5 * time.Second) }, refused},
		{"both live", func(*world) {}, clash},
		{"no quorum without it", func(w *world) { w.lose("c", minute); w.lose("b", minute) }, refused},
		{"the name of the leader", func(w *world) { w.newcomer("new", "name-a") }, clash},
		{"a nonvoter is lost", func(w *world) { w.lose("c", minute); w.servers[2].Voter = false }, replaced},
		{"another is catching up", func(w *world) { w.lose("c", minute); w.join("d", false); w.match["d"] = 1 }, refused},
		{"a nonvoter is lost beside a lone second server", func(w *world) {
			w.lose("c", minute)
			w.servers[1].Voter, w.servers[2].Voter = false, false
		}, replaced},
		{"a replica is no hindrance", func(w *world) {
			w.lose("c", minute)
			w.join("d", false)
			r := w.records["d"]
			r.Nonvoter = true
			w.records["d"] = r
		}, replaced},
		{"its own cluster id, made anew", func(w *world) {
			w.lose("c", minute)
			p := w.peers["new"]
			p.ClusterID = "X"
			w.peers["new"] = p
		}, replaced},
		{"at the address of the lost", func(w *world) {
			p := w.peers["new"]
			p.RaftAddr = "c:7000"
			w.peers["new"] = p
			w.lose("c", minute)
		}, replaced},
		{"two at once", func(w *world) {
			w.join("d", true)
			w.join("e", true)
			w.lose("c", minute)
			w.lose("d", minute)
			w.newcomer("new2", "name-d")
		}, replaced},
		{"two successors", func(w *world) { w.lose("c", minute); w.newcomer("new2", "name-c") }, "refuse new2 clash=true, " + replaced},
		{"one more voter may be lost of five", func(w *world) {
			w.join("d", true)
			w.join("e", true)
			w.lose("c", minute)
			w.lose("d", minute)
		}, replaced},
		{"not two more", func(w *world) {
			w.join("d", true)
			w.join("e", true)
			w.lose("c", minute)
			w.lose("d", minute)
			w.lose("e", minute)
		}, refused},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w := testWorld("a", "b", "c")
			w.newcomer("new", "name-c")
			tt.change(w)
			if got := show(w.plan()); got != tt.want {
				t.Errorf("plan: %s\nwant: %s", got, tt.want)
			}
		})
	}
}

func TestPlan(t *testing.T) {
	tests := []struct {
		name   string
		change func(w *world)
		want   string
	}{
		{"nothing to do", func(*world) {}, ""},
		{"a newcomer", func(w *world) { w.newcomer("d", "d") }, "invite d"},
		{"one newcomer at a time", func(w *world) { w.newcomer("d", "d"); w.newcomer("e", "e") }, "invite d"},
		{"a failing one lets others go first", func(w *world) {
			w.newcomer("d", "d")
			w.newcomer("e", "e")
			w.failed[step{kind: stepInvite, peer: gossip.Sighting{ServerID: "d"}}.key()] = true
		}, "invite e"},
		{"two newcomers of one name", func(w *world) { w.newcomer("d", "d"); w.newcomer("e", "d") }, "refuse e clash=true, invite d"},
		{"a used address", func(w *world) {
			w.newcomer("d", "d")
			p := w.peers["d"]
			p.RaftAddr = "b:7000"
			w.peers["d"] = p
		}, "refuse d clash=true"},
		{"bound to a formation", func(w *world) {
			w.newcomer("d", "d")
			p := w.peers["d"]
			p.Promised = true
			w.peers["d"] = p
		}, ""},
		{"a removed server is told", func(w *world) {
			w.newcomer("d", "d")
			p := w.peers["d"]
			p.ClusterID = "X"
			w.peers["d"] = p
			w.records["d"] = roster.MemberRecord{ServerID: "d", ID: "d", Removed: true}
		}, "tell d"},
		{"and left alone once it knows", func(w *world) {
			w.newcomer("d", "d")
			p := w.peers["d"]
			p.ClusterID, p.Removed = "X", true
			w.peers["d"] = p
			w.records["d"] = roster.MemberRecord{ServerID: "d", ID: "d", Removed: true}
		}, ""},
		{"caught up", func(w *world) { w.join("d", false) }, "promote d"},
		{"a lone second server", func(w *world) {
			for i := range w.servers[1:] {
				w.servers[i+1].Voter = false
				r := w.records[w.servers[i+1].ID]
				r.Nonvoter = true
				w.records[r.ServerID] = r
			}
			w.join("d", false)
			w.caughtUp["d"] = noon.Add(-time.Minute)
		}, ""},
		{"two newcomers beside a lone voter", func(w *world) {
			w.servers = w.servers[:1]
			w.join("d", false)
			w.join("e", false)
			w.caughtUp["d"], w.caughtUp["e"] = noon.Add(-time.Minute), noon.Add(-time.Minute)
		}, "promote d"},
		{"no entry yet", func(w *world) {
			w.join("d", false)
			delete(w.match, "d")
		}, ""},
		{"behind again", func(w *world) {
			w.join("d", false)
			w.caughtUp["d"] = noon.Add(-time.Minute)
			w.match["d"] = w.commit - catchUpEntries - 1
		}, ""},
		{"not reached", func(w *world) {
			w.join("d", false)
			w.caughtUp["d"] = noon.Add(-time.Minute)
			w.contact["d"] = noon.Add(-4 * time.Second)
		}, ""},
		{"a replica stays one", func(w *world) {
			w.join("d", false)
			w.caughtUp["d"] = noon.Add(-time.Minute)
			r := w.records["d"]
			r.Nonvoter = true
			w.records["d"] = r
		}, ""},
		{"moved", func(w *world) {
			p := w.peers["b"]
			p.RaftAddr = "elsewhere:7000"
			w.peers["b"] = p
		}, "move b to elsewhere:7000"},
		{"moved to a used address", func(w *world) {
			p := w.peers["b"]
			p.RaftAddr = "c:7000"
			w.peers["b"] = p
		}, ""},
		{"no record yet", func(w *world) { delete(w.records, "b") }, "record b"},
		{"an old record", func(w *world) {
			p := w.peers["b"]
			p.HTTPAddr = "elsewhere:8080"
			w.peers["b"] = p
		}, "record b"},
		{"a removal that was not finished", func(w *world) {
			r := w.records["b"]
			r.Removed = true
			w.records["b"] = r
		}, "record b"},
		{"a removal that may be on its way", func(w *world) {
			r := w.records["b"]
			r.Removed = true
			w.records["b"], w.leaving["b"] = r, true
		}, ""},
		{"a founder that was never seen", func(w *world) {
			w.lose("b", 0)
			delete(w.records, "b")
			w.founders = []formation.Founder{testFounder("b")}
		}, "record b"},
		{"lost, and nobody came", func(w *world) { w.lose("b", time.Hour); w.lose("c", time.Hour) }, ""},
		{"a leader on its way out does not invite itself", func(w *world) { w.servers = w.servers[1:] }, ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w := testWorld("a", "b", "c")
			tt.change(w)
			if got := show(w.plan()); got != tt.want {
				t.Errorf("plan: %s\nwant: %s", got, tt.want)
			}
		})
	}
}

// A plan has at most one membership change, as its last step.
func TestPlanIsOneChangeAtATime(t *testing.T) {
	w := testWorld("a", "b", "c")
	w.join("d", false)
	w.caughtUp["d"] = noon.Add(-time.Hour)
	w.newcomer("e", "e")
	w.newcomer("f", "name-c")
	w.lose("c", time.Hour)
	p := w.peers["b"]
	p.RaftAddr = "elsewhere:7000"
	w.peers["b"] = p
	for range 4 {
		steps := w.plan()
		noChange := func(s step) bool { return s.kind == stepRecord || s.kind == stepRefuse }
		changes := slices.DeleteFunc(slices.Clone(steps), noChange)
		if len(changes) > 1 || len(changes) == 1 && steps[len(steps)-1].kind != changes[0].kind {
			t.Errorf("plan: %s", show(steps))
		}
		if len(changes) == 1 {
			w.failed[changes[0].key()] = true
		}
	}
	if len(w.failed) < 3 {
		t.Errorf("only %d changes came up: the test tries too little", len(w.failed))
	}
}

// Invariant (quorum guard): a removal or demotion must leave a quorum of live voters.
func TestGuardLoss(t *testing.T) {
	tests := []struct {
		voters string
		dead   string
		lose   string
		force  bool
		ok     bool
	}{
		{"a b c", "", "b", false, true},
		{"a b c", "", "a", false, true},
		{"a b c", "c", "b", false, false}, // 1 of 2
		{"a b c", "c", "b", true, true},
		{"a b c", "c", "c", false, true}, // a dead voter may be removed
		{"a b c", "c", "a", false, false},
		{"a b", "", "b", false, true},
		{"a b", "b", "b", false, true},
		{"a", "", "a", false, false},
		{"a", "", "a", true, false}, // the last voter stays, even with force
		{"a b c d", "d", "c", false, true},
		{"a b c d", "c d", "b", false, false},
		{"a b c d", "c d", "d", false, true}, // 2 of 3
		{"a b c d e", "d e", "c", false, false},
		{"a b c d e", "e", "d", false, true},
	}
	for _, tt := range tests {
		t.Run(fmt.Sprintf("%s, dead %s, lose %s, force %v", tt.voters, tt.dead, tt.lose, tt.force), func(t *testing.T) {
			w := testWorld(strings.Fields(tt.voters)...)
			w.join("replica", false)
			for _, id := range strings.Fields(tt.dead) {
				w.lose(id, time.Minute)
			}
			err := w.checkQuorumWithout(tt.lose, tt.force)
			if (err == nil) != tt.ok {
				t.Errorf("%v", err)
			}
			if err != nil && (!errors.Is(err, kv.ErrConflict) || kv.AsError(err).Outcome != kv.OutcomeNotApplied) {
				t.Errorf("%#v", err)
			}
			if err := w.checkQuorumWithout("replica", false); err != nil {
				t.Errorf("a nonvoter may always go: %v", err)
			}
		})
	}
}

func TestMemberState(t *testing.T) {
	for _, tt := range []struct {
		gossip, raft, leader bool
		want                 string
	}{
		{true, true, true, kv.StateAlive}, {true, false, true, kv.StateSuspect}, {false, true, true, kv.StateSuspect},
		{false, false, true, kv.StateGone}, {true, false, false, kv.StateAlive}, {false, false, false, kv.StateGone},
	} {
		if got := memberState(tt.gossip, tt.raft, tt.leader); got != tt.want {
			t.Errorf("gossip %v, raft %v, leader %v: %s", tt.gossip, tt.raft, tt.leader, got)
		}
	}
}

// Gossip may find a node without a join setting, for example at a reused address. Only an
// administrator adds such a node.
func TestNodeThatWaitsIsNotTakenIn(t *testing.T) {
	w := testWorld("a", "b", "c")
	w.newcomer("d", "node-d")
	if got := show(w.plan()); !strings.Contains(got, "invite d") {
		t.Fatalf("a newcomer that wants in: %q", got)
	}
	p := w.peers["d"]
	p.Waits = true
	w.peers["d"] = p
	if got := show(w.plan()); strings.Contains(got, "d") {
		t.Errorf("a node that waits: %q", got)
	}
}

// TestDeadServersAreRemoved: the leader removes servers that were gone for long, one at a time, and only if enough live
// voters remain.
func TestDeadServersAreRemoved(t *testing.T) {
	const day = 24 * time.Hour
	for _, tt := range []struct {
		name, voters string
		change       func(w *world)
		want         string
	}{
		{"one of five", "a b c d e", func(w *world) { w.lose("e", day) }, "remove e"},
		{"two of five, one after the other", "a b c d e", func(w *world) { w.lose("d", day); w.lose("e", day) }, "remove d"},
		{"one of four", "a b c d", func(w *world) { w.lose("d", day) }, "remove d"},
		{"one of three", "a b c", func(w *world) { w.lose("c", day) }, ""},
		{"the live ones are no quorum", "a b c d e f g h", func(w *world) {
			for _, id := range strings.Fields("d e f g h") {
				w.lose(id, day)
			}
		}, ""},
		{"a nonvoter of two", "a b", func(w *world) { w.join("r", false); w.lose("r", day) }, "remove r"},
		{"nearly", "a b c d e", func(w *world) { w.lose("e", day-1) }, ""},
		{"the leader is new", "a b c d e", func(w *world) { w.lose("e", day); w.readySince = noon.Add(1 - day) }, ""},
		{"gossip sees it", "a b c d e", func(w *world) { w.contact["e"] = noon.Add(-day) }, ""},
		{"never, by default", "a b c d e", func(w *world) { w.lose("e", 100*day); w.removeDeadAfter = 0 }, ""},
		{"its successor is there", "a b c d e", func(w *world) { w.lose("e", day); w.newcomer("new", "name-e") }, "replace e by new"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := testWorld(strings.Fields(tt.voters)...)
			w.readySince, w.removeDeadAfter = noon.Add(-200*day), day
			tt.change(w)
			if got := show(w.plan()); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

// The leader steps often for such a server, so no lasting state of a healthy cluster may count.
func TestOnlyARunningServerThatLacksEntriesIsOnItsWay(t *testing.T) {
	w := testWorld("a", "voter")
	for _, id := range []string{"caught-up", "replica", "stopped", "new"} {
		w.join(id, false)
	}
	w.records["replica"] = roster.MemberRecord{Nonvoter: true}
	w.match = map[string]uint64{"caught-up": w.commit}
	w.lose("stopped", 0)
	for _, s := range w.servers {
		if got := w.isOnItsWay(s); got != (s.ID == "new") {
			t.Errorf("%s: %v", s.ID, got)
		}
	}
}
