package formation

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/cluster/gossip"
	"github.com/settkv/sett/internal/logging"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/internal/wait"
)

// fakeConsensus leads the servers with which it was bootstrapped.
type fakeConsensus struct{ servers []roster.Server }

func (c *fakeConsensus) Configuration() []roster.Server { return c.servers }
func (c *fakeConsensus) HasState() bool                 { return len(c.servers) > 0 }
func (c *fakeConsensus) LastIndex() uint64              { return uint64(len(c.servers)) }

func (c *fakeConsensus) Bootstrap(servers []roster.Server) error {
	c.servers = servers
	return nil
}

// emptyNode returns the node n1 with bootstrap-expect 1 and an empty disk. It sees no other, and has made no step.
func emptyNode(t *testing.T, changes ...func(*Config)) *Formation {
	t.Helper()
	state, err := OpenState(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	cfg := Config{
		Node: gossip.Node{
			ServerID: "new", Name: "n1", RaftAddr: "n1:7000", ClusterName: "test", Logger: slog.New(slog.DiscardHandler),
		},
		Settings: Settings{BootstrapExpect: 1, ReserveWait: time.Hour}, Warnings: &logging.Limiter{Every: time.Second},
		State: state, Consensus: &fakeConsensus{}, Gossip: gossip.New(gossip.Config{Stored: state.Seeds}),
	}
	for _, change := range changes {
		change(&cfg)
	}
	return New(cfg)
}

func oldReservation() Reservation {
	return Reservation{ClusterID: "old", ClusterName: "test", ServerID: "lost", Name: "n1", From: "n2"}
}

func TestReservedAddressPreventsFormation(t *testing.T) {
	f := emptyNode(t)
	f.Reserve(oldReservation())
	if r := f.claim.Load(); r != nil {
		r.arrived = time.Now().Add(time.Hour) // it stays recent on a slow machine
	}
	for _, v := range []view{f.view(), {}} { // in the second, the member has stopped
		_, err := f.machine.tick(time.Now().Add(2*time.Hour), v)
		ok, why := f.Readiness()
		if err != nil || f.state.ClusterID() != "" || ok || !strings.Contains(why, "the address of a member of cluster old") {
			t.Errorf("cluster %q, %q, %v", f.state.ClusterID(), why, err)
		}
	}
}

func TestEmptiedFounderKnowsWhoHasReservedItsAddress(t *testing.T) {
	f := emptyNode(t, func(c *Config) { c.BootstrapExpect = 3 })
	f.Reserve(oldReservation())
	if got := f.view().reserver; got != "n2" {
		t.Errorf("it knows of the member %q", got)
	}
}

func TestReservationOfAnUnrelatedClusterIsIgnored(t *testing.T) {
	for _, c := range []struct {
		name, token string
		snapshot    uint64 // of etcd, from which the node is restored
		holds       bool
	}{
		{"test", "staging", 0, true},
		{"test", "production", 0, false},
		{"other", "staging", 0, false},
		{"test", "staging", 7, false},
	} {
		f := emptyNode(t, func(cfg *Config) { cfg.Token, cfg.StandsIn, cfg.Files.Snapshot = "staging", true, c.snapshot })
		r := oldReservation()
		r.ClusterName, r.ClusterID = c.name, newClusterID(HashToken(c.token))
		f.Reserve(r)
		if holds := f.isListedBy(r.ClusterID); holds != c.holds {
			t.Errorf("%+v: the reservation holds: %v", c, holds)
		}
	}
}

func TestNodeFormsNothingWhileItWaitsForAReservation(t *testing.T) {
	for _, expect := range []int{0, 1} {
		synctest.Test(t, func(t *testing.T) {
			f := emptyNode(t, func(c *Config) { c.BootstrapExpect, c.Timing.Formation = expect, time.Second })
			ctx, cancel := context.WithTimeout(t.Context(), 2*f.cfg.ReserveWait)
			defer cancel()
			go f.Run(ctx)
			go func() { _, _ = f.Init(ctx, 0) }() // the state shows the result
			for _, want := range []bool{false, true} {
				wait.For(ctx, f.cfg.ReserveWait*3/4)
				if formed := f.state.ClusterID() != ""; formed != want {
					t.Errorf("bootstrap-expect %d, after %v: formed is %v", expect, time.Since(f.opened), formed)
				}
			}
		})
	}
}
