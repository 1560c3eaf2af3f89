//go:build linux

package soak

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/procs"
)

// switching is one attempt to switch.
type switching struct {
	*sites
	blow     blow
	details  *rand.Rand
	cmd      *procs.Process // the latest
	aborting bool
	traps    []*trap
	revive   func() // starts the killed nodes; it may be called again
}

// attempt begins a switch, kills processes during it, and then finishes or aborts it.
func (p *sites) attempt(ctx context.Context) error {
	s := &switching{sites: p, blow: oneOf(p.rng, p.score.rarest()...), revive: func() {}}
	s.details = rand.New(rand.NewPCG(p.rng.Uint64(), 0))
	defer func() { s.revive() }()
	p.say("  from %s to %s; kill: %s; %s", p.source.name, p.standby.name, s.blow.victim, s.blow.name)
	p.referee.expect(p.source, p.standby)
	limited, cancel := p.clock.within(ctx, 2*patience)
	defer cancel()
	if err := s.disturb(limited); err != nil {
		return err
	}
	if p.finish(limited, s.cmd) != nil {
		if limited.Err() != nil {
			return errors.New("the command did not end")
		}
		s.aborting = s.details.IntN(2) == 0
		if err := p.await(ctx, "the switch or its abort to end", s.resume); err != nil {
			return err
		}
	}
	if s.aborting {
		p.score.aborts++
	} else {
		p.score.switches++
		p.source, p.standby = p.standby, p.source
	}
	p.referee.settle(p.standby)
	p.say("    %s takes the writes", p.source.name)
	return errors.Join(p.source.checkPhase(ctx, kv.StandbyNone), p.standby.checkPhase(ctx, kv.StandbyFollowing))
}

func (s *switching) args() []string {
	if s.aborting {
		return []string{"switch", "--abort"}
	}
	return []string{"switch", "--yes", "--back", s.standby.far}
}

// disturb starts the command and deals the blow, unless the command ends before the blow's moment.
func (s *switching) disturb(ctx context.Context) error {
	defer s.releaseAll()
	if s.blow.phase == kv.StandbyAborting {
		from := oneOf(s.details, abortable...)
		s.say("    the abort begins at: %s", from.name)
		if reached, err := s.runUntil(ctx, from); !reached {
			return err
		}
		s.cmd.Kill()
		s.aborting = true
	}
	if reached, err := s.runUntil(ctx, s.blow.moment); !reached {
		return err
	}
	nodes, err := s.aim(ctx)
	if err != nil {
		return err
	}
	phase, err := s.standby.phase(ctx)
	if err != nil {
		return err
	}
	switch s.blow.moment {
	case anyMoment:
		s.releaseAll()
		wait.For(ctx, between(s.details, 0, 12*linkDelay))
	case drained:
		for _, at := range []*site{s.source, s.standby} {
			s.referee.bar(at, "the standby was drained")
		}
		defer s.referee.expect(s.source, s.standby)
	}
	if s.cmd.Running() && phase == s.blow.phase {
		s.score.hits[s.blow]++
	}
	s.strike(ctx, nodes)
	// The message may stay away until a new leader has taken over. The clients try both sites meanwhile.
	wait.For(ctx, oneOf(s.details, 0, time.Second/2, 2*time.Second))
	return nil
}

// runUntil starts the command, and reports whether it has reached a moment. The switch stays there until releaseAll.
func (s *switching) runUntil(ctx context.Context, m moment) (reached bool, err error) {
	t := s.link.hold(m.held)
	s.traps = append(s.traps, t)
	s.cmd, err = s.command(s.args()...)
	if err != nil {
		return false, err
	}
	select {
	case <-t.sprung:
		return true, nil
	case <-s.cmd.Gone():
	case <-ctx.Done():
	}
	s.say("    the switch did not reach the phase %q", m.name)
	return false, nil
}

func (s *switching) releaseAll() {
	for _, t := range s.traps {
		t.release()
	}
}

// aim returns the nodes that the blow kills.
func (s *switching) aim(ctx context.Context) ([]*node, error) {
	at, v := s.source, s.blow.victim
	switch v {
	case theCommand:
		return nil, nil
	case everything:
		return s.nodes, nil
	case standbyLeader, standbyFollower:
		at = s.standby
	}
	leader, err := blackbox.AwaitLeader(ctx, urls(at.nodes), "")
	if err != nil {
		return nil, err
	}
	n := at.nodes[slices.IndexFunc(at.nodes, func(n *node) bool { return n.ID == leader })]
	if v == sourceFollower || v == standbyFollower {
		n = at.othersThan(n, s.details)[0]
	}
	return []*node{n}, nil
}

// strike kills the victims. A single node may stay down until the attempt has ended.
func (s *switching) strike(ctx context.Context, nodes []*node) {
	if s.blow.victim == theCommand || s.blow.victim == everything {
		s.cmd.Kill()
	}
	end := takeDown(nodes, syscall.SIGKILL)
	s.revive = sync.OnceFunc(func() { _, _ = end(ctx) }) // it can't fail
	if len(nodes) > 1 || s.details.IntN(2) == 0 {
		s.revive()
	}
}

// resume runs the command again. An abort may fail because it has had to complete the switch.
func (s *switching) resume(ctx context.Context) error {
	err := s.execute(ctx, s.args()...)
	if err != nil && s.aborting {
		phase, unknown := s.standby.phase(ctx)
		s.aborting = unknown != nil || phase != kv.StandbyNone
	}
	return err
}

// phase returns the phase that the site's leader has.
func (s *site) phase(ctx context.Context) (kv.StandbyPhase, error) {
	var status struct{ Phase kv.StandbyPhase }
	body, err := s.insist(ctx, http.MethodGet, "/v1/standby", nil)
	if err == nil {
		err = json.Unmarshal(body, &status)
	}
	return status.Phase, err
}

func (s *site) checkPhase(ctx context.Context, want kv.StandbyPhase) error {
	got, err := s.phase(ctx)
	if err == nil && got != want {
		err = fmt.Errorf("the command has succeeded, but site %s has the phase %q, want %q", s.name, got, want)
	}
	return err
}
