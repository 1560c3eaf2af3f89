package formation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/cluster/gossip"
	"github.com/settkv/sett/internal/roster"
)

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

func TestMajorityOfTheListProposes(t *testing.T) {
	var list []roster.ListedMember
	for _, id := range []string{"a", "b", "c"} {
		list = append(list, roster.ListedMember{Name: "name-" + id, PeerURLs: []string{"http://" + id + ":7000"}})
	}
	b, c, moved := testPeer("b", 3), testPeer("c", 3), testPeer("b", 3)
	moved.RaftAddr = "elsewhere:7000"
	for _, tt := range []struct {
		name     string
		peers    []gossip.Sighting
		after    time.Duration
		founders int
	}{
		{"all, without the grace", []gossip.Sighting{b, c}, settleFor, 3},
		{"a majority, within the grace", []gossip.Sighting{b}, listedGrace - 1, 0},
		{"a majority", []gossip.Sighting{b}, listedGrace, 2},
		{"a node that sees nobody", nil, time.Hour, 0},
		{"nodes outside the list", []gossip.Sighting{testPeer("x", 3), testPeer("y", 3)}, time.Hour, 0},
		{"a majority only by name", []gossip.Sighting{moved}, time.Hour, 0},
		{"all, one only by name", []gossip.Sighting{moved, c}, settleFor, 3},
		{"a listed node with a longer list", []gossip.Sighting{b, testPeer("c", 5)}, time.Hour, 0},
	} {
		f, disk := testMachine("a", 3, &durable{})
		f.listed = list
		for _, now := range []time.Time{noon, noon.Add(tt.after)} {
			if _, err := f.tick(now, view{peers: tt.peers, join: gossip.JoinList{Untried: true}}); err != nil {
				t.Fatal(err)
			}
		}
		if got := disk.d.founders(); len(got) != tt.founders {
			t.Errorf("%s: proposed %v, want %d founders", tt.name, got, tt.founders)
		}
	}
}

// testMachine returns a single formation machine with its disk.
func testMachine(id string, expect int, d *durable) (*machine, *simDisk) {
	disk := &simDisk{d: d}
	n := 0
	return &machine{
		self: testFounder(id), expect: expect, eligible: true, ledger: disk, rng: rand.New(rand.NewPCG(1, 2)),
		newID: func() string { n++; return fmt.Sprintf("%s-makes-%d", id, n) },
	}, disk
}

func testFounder(id string) Founder {
	return Founder{ID: id, Name: "name-" + id, RaftAddr: id + ":7000", HTTPAddr: id + ":8080"}
}

func testPeer(id string, expect int) gossip.Sighting {
	f := testFounder(id)
	return gossip.Sighting{
		ServerID: id, GossipAddr: id + ":7946", Meta: gossip.Meta{
			Name: f.Name, RaftAddr: f.RaftAddr, HTTPAddr: f.HTTPAddr, Expect: expect,
		},
	}
}

func TestPromiseIsGivenOnce(t *testing.T) {
	founders := []Founder{testFounder("a"), testFounder("b"), testFounder("c")}
	ask := func(from, cluster string) Message {
		return Message{Kind: msgPromise, From: from, Proposer: from, Target: "b", ClusterID: cluster, Founders: founders}
	}
	held := &durable{Promise: &Promise{Proposer: "a", ClusterID: "X", Founders: founders}}
	formedView := view{peers: []gossip.Sighting{testPeer("z", 3)}}
	formedView.peers[0].ClusterID = "Z"
	tests := []struct {
		name string
		d    *durable
		m    Message
		v    view
		want string
	}{
		{"first", &durable{}, ask("a", "X"), view{}, ansGranted},
		{"again", held, ask("a", "X"), view{}, ansGranted},
		{"another of the same proposer", held, ask("a", "Y"), view{}, ansRefused},
		{"another proposer", held, ask("c", "Y"), view{}, ansRefused},
		{"same id from another", held, ask("c", "X"), view{}, ansRefused},
		{"kept long ago", &durable{ClusterID: "X"}, ask("a", "X"), view{}, ansGranted},
		{"member of another cluster", &durable{ClusterID: "Z"}, ask("a", "X"), view{}, ansRefused},
		{"sees a cluster", &durable{}, ask("a", "X"), formedView, ansRefused},
		{
			"not for it", &durable{}, Message{
				Kind: msgPromise, From: "a", Proposer: "a", Target: "c", ClusterID: "X", Founders: founders,
			}, view{}, ansRefused,
		},
		{
			"other size", &durable{}, Message{
				Kind: msgPromise, From: "a", Proposer: "a", Target: "b", ClusterID: "X", Founders: founders[:2],
			}, view{}, ansRefused,
		},
		{
			"not a founder", &durable{}, Message{
				Kind: msgPromise, From: "a", Proposer: "a", Target: "b", ClusterID: "X",
				Founders: []Founder{founders[0], founders[2], testFounder("d")},
			}, view{}, ansRefused,
		},
		{"proposer not a founder", &durable{}, ask("d", "X"), view{}, ansRefused},
		{"no cluster id", &durable{}, ask("a", ""), view{}, ansRefused},
		{
			"old addresses", &durable{}, Message{
				Kind: msgPromise, From: "a", Proposer: "a", Target: "b", ClusterID: "X", Founders: []Founder{
					founders[0], {ID: "b", Name: "name-b", RaftAddr: "old", HTTPAddr: "b:8080"}, founders[2],
				},
			}, view{}, ansRefused,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			f, disk := testMachine("b", 3, tt.d.clone())
			a, err := f.handle(tt.m, tt.v)
			if err != nil || a.Kind != tt.want {
				t.Fatalf("respond %+v, %v; want %s", a, err, tt.want)
			}
			if tt.want == ansGranted && disk.d.ClusterID == "" && (disk.d.Promise == nil || disk.d.Promise.ClusterID != tt.m.ClusterID) {
				t.Errorf("granted, and the promise on disk is %+v", disk.d.Promise)
			}
			if tt.want == ansRefused && disk.d.Promise != nil && disk.d.Promise.ClusterID == tt.m.ClusterID && tt.d.Promise == nil {
				t.Error("refused, and promised")
			}
		})
	}
}

func TestOnlyTheProposerReleases(t *testing.T) {
	founders := []Founder{testFounder("a"), testFounder("b"), testFounder("c")}
	held := &durable{Promise: &Promise{Proposer: "a", ClusterID: "X", Founders: founders}}
	status := func(target string) Message {
		return Message{Kind: msgStatus, From: "b", Proposer: "a", Target: target, ClusterID: "X", Founders: founders}
	}
	t.Run("by abort", func(t *testing.T) {
		for _, tt := range []struct {
			from, cluster string
			released      bool
		}{{"a", "X", true}, {"c", "X", false}, {"b", "X", false}, {"a", "Y", false}} {
			f, disk := testMachine("b", 3, held.clone())
			m := Message{Kind: msgAbort, From: tt.from, Proposer: tt.from, Target: "b", ClusterID: tt.cluster}
			if _, err := f.handle(m, view{}); err != nil {
				t.Fatal(err)
			}
			if got := disk.d.Promise == nil; got != tt.released {
				t.Errorf("abort of %s by %s: released %v", tt.cluster, tt.from, got)
			}
		}
	})
	t.Run("by respond", func(t *testing.T) {
		for _, tt := range []struct {
			target, kind string
			released     bool
			cluster      string
		}{
			{"a", ansAborted, true, ""}, {"c", ansAborted, false, ""}, {"c", ansUnknown, false, ""}, {"a", ansPending, false, ""},
			{"c", ansDecided, true, "X"}, {"a", ansDecided, true, "X"},
		} {
			f, disk := testMachine("b", 3, held.clone())
			if _, err := f.onResponse(status(tt.target), Response{Kind: tt.kind}); err != nil {
				t.Fatal(err)
			}
			if got := disk.d.Promise == nil; got != tt.released || disk.d.ClusterID != tt.cluster {
				t.Errorf("%s from %s: released %v, cluster %q", tt.kind, tt.target, got, disk.d.ClusterID)
			}
		}
	})
	t.Run("responses", func(t *testing.T) {
		for _, tt := range []struct {
			id   string
			d    *durable
			want string
		}{
			{"a", &durable{}, ansAborted}, {"c", &durable{}, ansUnknown}, {"a", held, ansPending}, {"c", held, ansPending},
			{"a", &durable{ClusterID: "X"}, ansDecided}, {"c", &durable{ClusterID: "X"}, ansDecided}, {"c", &durable{ClusterID: "Z"}, ansUnknown},
		} {
			f, _ := testMachine(tt.id, 3, tt.d.clone())
			if a, err := f.handle(status(tt.id), view{}); err != nil || a.Kind != tt.want {
				t.Errorf("%s with %+v responds %+v, %v; want %s", tt.id, tt.d, a, err, tt.want)
			}
		}
	})
}

func TestLowestOfEnoughCandidatesProposes(t *testing.T) {
	peers := func(ps ...gossip.Sighting) view { return view{peers: ps} }
	with := func(p gossip.Sighting, change func(*gossip.Sighting)) gossip.Sighting { change(&p); return p }
	b, c, d := testPeer("b", 3), testPeer("c", 3), testPeer("d", 3)
	tests := []struct {
		name   string
		self   string
		expect int
		v      view
		want   string // founders, "" for no proposal
	}{
		{"lowest of enough", "a", 3, peers(b, c), "a b c"},
		{"exactly N of more", "a", 3, peers(b, c, d), "a b c"},
		{"too few", "a", 3, peers(b), ""},
		{"not the lowest", "c", 3, peers(b, d), ""},
		{"alone", "a", 1, peers(b, c), "a"},
		{"never", "a", 0, peers(b, c), ""},
		{"another expects another number", "a", 3, peers(b, with(c, func(p *gossip.Sighting) { p.Expect = 5 })), ""},
		{"nonvoters don't count", "a", 3, peers(b, with(c, func(p *gossip.Sighting) { p.Nonvoter = true })), ""},
		{"the promised don't count", "a", 3, peers(b, with(c, func(p *gossip.Sighting) { p.Promised = true }), d), "a b d"},
		{"one name twice", "a", 3, peers(b, with(c, func(p *gossip.Sighting) { p.Name = b.Name }), d), ""},
		{"one address twice", "a", 3, peers(b, with(c, func(p *gossip.Sighting) { p.RaftAddr = b.RaftAddr })), ""},
		{"there is a cluster", "a", 3, peers(b, c, with(d, func(p *gossip.Sighting) { p.ClusterID = "Z" })), ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			f, disk := testMachine(tt.self, tt.expect, &durable{})
			f.eligible = tt.expect > 0
			for at := range 10 {
				if _, err := f.tick(time.Unix(100, int64(at)*int64(100*time.Millisecond)), tt.v); err != nil {
					t.Fatal(err)
				}
			}
			var got []string
			for _, x := range disk.d.founders() {
				got = append(got, x.ID)
			}
			if s := strings.Join(got, " "); s != tt.want {
				t.Errorf("proposed %q, want %q", s, tt.want)
			}
			if decided := disk.d.ClusterID != ""; decided != (tt.expect == 1) {
				t.Errorf("decided: %v", decided)
			}
		})
	}
}

// An order ends with the process. The node aborts the proposal on its disk, and bootstrap-expect gives a new order.
func TestProposerStartsAgainAfterRestart(t *testing.T) {
	founders := []Founder{testFounder("a"), testFounder("b"), testFounder("c")}
	f, disk := testMachine("a", 3, &durable{Promise: &Promise{Proposer: "a", ClusterID: "X", Founders: founders}})
	v := view{peers: []gossip.Sighting{testPeer("b", 3), testPeer("c", 3)}}
	out, err := f.tick(noon, v)
	if err != nil || len(out) != 2 || out[0].Kind != msgAbort || out[0].ClusterID != "X" {
		t.Fatalf("sends %+v, %v", out, err)
	}
	_, err1 := f.tick(noon, v)
	out, err2 := f.tick(noon.Add(settleFor), v)
	if err := errors.Join(err1, err2); err != nil || len(out) != 2 || out[0].Kind != msgPromise {
		t.Fatalf("then sends %+v, %v", out, err)
	}
	for i, m := range out {
		more, err := f.onResponse(m, Response{Kind: ansGranted})
		if err != nil || (i == 1) != (len(more) == 2) {
			t.Fatalf("after %d promises it sends %+v, %v", i+1, more, err)
		}
	}
	if disk.d.ClusterID != "a-makes-1" || disk.d.Promise != nil || len(disk.d.Founders) != 3 {
		t.Errorf("not decided: %+v", disk.d)
	}
}

// A proposer aborts at once if a founder refuses, and after giveUpAfter if one is silent. It then responds "aborted".
func TestRefusedProposerAborts(t *testing.T) {
	founders := []Founder{testFounder("b"), testFounder("c"), testFounder("d")}
	for _, tt := range []struct {
		refused bool
		at      time.Duration
		held    bool
	}{{true, 0, false}, {false, time.Second, true}, {false, giveUpAfter + time.Second, false}} {
		f, disk := testMachine("b", 3, &durable{})
		f.newID = func() string { return "X" }
		now := time.Unix(50, 0)
		v := view{peers: []gossip.Sighting{testPeer("c", 3), testPeer("d", 3)}}
		if why, err := f.order(now, v, 3); why != "" || err != nil {
			t.Fatal(why, err)
		}
		out, err := f.tick(now, view{})
		if err != nil {
			t.Fatal(err)
		}
		if !tt.refused {
			f.noteFailure(out[0], "no response")
		} else if _, err := f.onResponse(out[0], Response{Kind: ansRefused, Reason: "no"}); err != nil {
			t.Fatal(err)
		}
		out, err = f.tick(now.Add(tt.at), view{})
		if err != nil {
			t.Fatal(err)
		}
		if held := disk.d.Promise != nil; held != tt.held {
			t.Errorf("refused %v, %s later: holds its proposal %v", tt.refused, tt.at, held)
		}
		if !tt.held {
			if len(out) != 2 || out[0].Kind != msgAbort {
				t.Errorf("tells %+v", out)
			}
			a, err := f.handle(Message{
				Kind: msgStatus, From: "c", Proposer: "b", Target: "b", ClusterID: "X", Founders: founders,
			}, view{})
			if err != nil || a.Kind != ansAborted {
				t.Errorf("says of it %+v, %v", a, err)
			}
			// A promise that arrives after the abort does not lead to a decision.
			late := Message{Kind: msgPromise, From: "b", Proposer: "b", Target: "c", ClusterID: "X", Founders: founders}
			if _, err := f.onResponse(late, Response{Kind: ansGranted}); err != nil || disk.d.ClusterID != "" {
				t.Errorf("a late promise decided: %+v, %v", disk.d, err)
			}
		}
	}
}

func TestNoEmptyClusterBesideTheDataOfEtcd(t *testing.T) {
	founders := []Founder{{ID: "a", Name: "a", RaftAddr: "a:1"}, {ID: "b", Name: "b", RaftAddr: "b:1"}}
	for _, takeover := range []bool{false, true} {
		v := view{peers: make([]gossip.Sighting, 2)}
		v.peers[0].ServerID, v.peers[0].Name, v.peers[0].RaftAddr, v.peers[0].Expect = "b", "b", "b:1", 2
		v.peers[1].ServerID, v.peers[1].Name, v.peers[1].Takeover = "c", "c", takeover
		start := func(i int) *machine {
			return &machine{
				self: founders[i], expect: 2, eligible: true, ledger: &simDisk{d: &durable{}}, newID: func() string { return "id" },
			}
		}
		a, now := start(0), time.Now()
		_, err1 := a.tick(now, v)
		later := view{peers: v.peers[:1]} // c has stopped
		_, err2 := a.tick(now.Add(time.Minute), later)
		_, err3 := a.tick(now.Add(time.Minute+settleFor), later)
		out := a.ledger.load().Promise
		got, err4 := start(1).handle(Message{
			Kind: msgPromise, From: "a", Target: "b", Proposer: "a", ClusterID: "id", Founders: founders,
		}, v)
		if err := errors.Join(err1, err2, err3, err4); err != nil || (out == nil) != takeover || (got.Kind == ansRefused) != takeover {
			t.Errorf("with a takeover %t: the proposal is %v, the response %v: %v", takeover, out, got, err)
		}
	}
}

func TestNoEmptyClusterWhileAMemberIsStopped(t *testing.T) {
	founders := []Founder{{ID: "a", Name: "a", RaftAddr: "a:1"}, {ID: "b", Name: "b", RaftAddr: "b:1"}}
	var b, member, emptied gossip.Sighting
	b.ServerID, b.Name = "b", "b"
	b.RaftAddr, b.Expect = "b:1", 2
	member.Name, member.ClusterID = "c", "old"
	emptied.Name = "c"
	sees := func(peers ...gossip.Sighting) view { return view{peers: peers, join: gossip.JoinList{Nodes: peers}} }
	for _, c := range []struct {
		first, later view
		forms        bool
	}{
		{sees(member), sees(b), false},
		{sees(member), sees(b, emptied), true},
		{view{peers: []gossip.Sighting{member}, reservedBy: "old"}, sees(b), false},
		{view{peers: []gossip.Sighting{member}}, sees(b), true},
		{view{reservedBy: "old", reserver: "c"}, sees(b), false},
		{view{reservedBy: "old", reserver: "c"}, sees(b, emptied), true},
	} {
		forms, later := c.forms, c.later
		start := func(i int) *machine {
			f := &machine{self: founders[i], expect: 2, eligible: true, ledger: &simDisk{d: &durable{}}}
			f.newID = func() string { return "id" }
			if _, err := f.tick(time.Now(), c.first); err != nil {
				t.Fatal(err)
			}
			return f
		}
		a, now := start(0), time.Now()
		_, err1 := a.tick(now, later)
		_, err2 := a.tick(now.Add(settleFor), later)
		m := Message{Kind: msgPromise, From: "a", Target: "b", Proposer: "a", ClusterID: "id", Founders: founders}
		got, err3 := start(1).handle(m, later)
		proposed := a.ledger.load().Promise != nil
		if err := errors.Join(err1, err2, err3); err != nil || proposed != forms || (got.Kind == ansGranted) != forms {
			t.Errorf("%+v: proposed: %t; the response is %v: %v", c, proposed, got, err)
		}
	}
}

func TestEmptiedNodeDoesNotWaitForItsFormerSelf(t *testing.T) {
	var former gossip.Sighting
	former.Name, former.ClusterID = "a", "old"
	f := &machine{self: Founder{ID: "new", Name: "a"}, expect: 3}
	f.remember(view{join: gossip.JoinList{Nodes: []gossip.Sighting{former}}})
	if len(f.members) > 0 {
		t.Errorf("it waits for %s", f.members)
	}
}
