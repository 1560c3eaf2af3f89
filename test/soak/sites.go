//go:build linux

package soak

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/procs"
)

// tripInterval is the time from the start of a round trip to the next one, while other modes need the CPU.
const tripInterval = time.Minute

// siteSettings let a killed node start from a snapshot, or need one, and cost less CPU than busySettings.
var siteSettings = strings.Fields(`--snapshot-interval 5s --snapshot-threshold 200 --trailing-logs 32
	--history-retention 3m --undo-window 3m`)

// site is one cluster of a pair.
type site struct {
	*run
	far string // its endpoints behind the link
}

// sites is a source and its standby. Its run has the nodes of both, and a round is a switch there and back.
type sites struct {
	*run
	// Only the goroutine of the pair uses these fields.
	source, standby *site
	rng             *rand.Rand
	score           score

	link    *link
	referee referee
}

// sibling returns a run without nodes, which shares the options, the output and the clock of r.
func (r *run) sibling(m mode) *run {
	s := &run{options: r.options, dir: r.dir, journal: r.journal, out: r.out, clock: r.clock, mode: m}
	s.tally.figures = map[figure]int{}
	s.serveWithin = patience // a switch under kills promises no time
	return s
}

func (r *run) newSites() *sites {
	return &sites{
		run: r.sibling(pairMode), rng: rand.New(rand.NewPCG(r.seed, 0)), link: newLink(),
		score: score{hits: map[blow]int{}},
	}
}

func (p *sites) say(format string, args ...any) { p.run.say("pair: "+format, args...) }

// play makes round trips until the time is over. They begin at least interval apart.
func (p *sites) play(ctx context.Context, interval time.Duration) error {
	end := time.Now().Add(p.duration)
	err := p.form(ctx)
	for next := time.Now(); err == nil && (p.round == 0 || next.Before(end) && time.Now().Before(end)); {
		wait.For(ctx, time.Until(next))
		next = time.Now().Add(interval)
		p.round++
		err = p.roundTrip(ctx)
	}
	signal := syscall.SIGKILL
	if ctx.Err() != nil {
		err = ctx.Err()
	} else if err != nil {
		p.say("VIOLATION in round trip %d: %v", p.round, err)
		err, signal = errViolation, syscall.SIGQUIT
	}
	takeDown(p.nodes, signal)
	return err
}

// form starts both clusters, and makes one follow the other.
func (p *sites) form(ctx context.Context) (err error) {
	p.source, err = p.addSite(ctx, "a")
	if err != nil {
		return err
	}
	p.standby, err = p.addSite(ctx, "b")
	if err != nil {
		return err
	}
	p.referee.bar(p.standby, "it was made a standby")
	if err := p.awaitReady(ctx); err != nil {
		return err
	}
	if err := p.source.writeStillKeys(ctx); err != nil {
		return err
	}
	p.content = p.source.content
	return p.insistOn(ctx, "follow", "--from", p.source.far)
}

// addSite starts a cluster. Its data stays after a failure.
func (p *sites) addSite(ctx context.Context, name string) (*site, error) {
	s := &site{run: p.sibling(mode{name: name, voters: minVoters})}
	var far, gossip []string
	for i := range s.voters {
		n, err := p.openNode(fmt.Sprint(name, i+1), p.dir)
		if err != nil {
			return nil, err
		}
		url, err := p.link.serve(ctx, n)
		if err != nil {
			return nil, err
		}
		s.nodes = append(s.nodes, n)
		far, gossip = append(far, url), append(gossip, n.GossipAddr)
	}
	for _, n := range s.nodes {
		n.AddFlags("--join", strings.Join(gossip, ","), "--bootstrap-expect", strconv.Itoa(s.voters))
		n.AddFlags("--etcd-addr", n.EtcdAddr)
		n.AddFlags(siteSettings...)
		n.AddFlags(p.nodeFlags...)
		n.release()
	}
	s.far, p.nodes = strings.Join(far, ","), append(p.nodes, s.nodes...)
	return s, nil
}

func (p *sites) awaitReady(ctx context.Context) error {
	ctx, cancel := p.clock.within(ctx, patience)
	defer cancel()
	return blackbox.AwaitReady(ctx, urls(p.nodes)...)
}

// command starts `sett standby` for the standby. The operator is behind the link too.
func (p *sites) command(args ...string) (*procs.Process, error) {
	cmd := procs.Command(p.binary, append([]string{"standby"}, args...)...)
	cmd.Env = append(cmd.Env, "SETT_ENDPOINTS="+p.standby.far)
	return procs.Start(cmd, filepath.Join(p.dir, "standby-commands.log"))
}

// finish waits for a command, and kills it when ctx ends.
func (p *sites) finish(ctx context.Context, cmd *procs.Process) error {
	defer context.AfterFunc(ctx, cmd.Kill)()
	err := cmd.Wait()
	if err != nil {
		err = fmt.Errorf("%w after %q", err, cmd.Tail(1))
		p.say("    the command has ended: %v", err)
	}
	return err
}

// execute runs a command once. After a failure it pauses, as an operator would.
func (p *sites) execute(ctx context.Context, args ...string) error {
	cmd, err := p.command(args...)
	if err == nil {
		err = p.finish(ctx, cmd)
	}
	if err != nil {
		wait.For(ctx, time.Second)
	}
	return err
}

// insistOn repeats a command until it succeeds.
func (p *sites) insistOn(ctx context.Context, args ...string) error {
	return p.await(ctx, "sett standby "+args[0], func(ctx context.Context) error { return p.execute(ctx, args...) })
}

// roundTrip switches there and back under load, and checks the responses and the content of both sites.
func (p *sites) roundTrip(ctx context.Context) error {
	p.say("round trip %d", p.round)
	if _, err := p.source.insist(ctx, http.MethodDelete, "/v1/kv?prefix="+loosePrefix, nil); err != nil {
		return err
	}
	l, err := p.startTraffic(ctx)
	defer p.load.stop()
	if err == nil {
		err = l.awaitWrites(ctx)
	}
	for goal := p.score.switches + 2; err == nil && p.score.switches < goal; {
		err = p.attempt(ctx)
		if err == nil {
			err = errors.Join(p.awaitReady(ctx), l.awaitWrites(ctx))
		}
		err = errors.Join(p.violations(), err)
	}
	if err != nil {
		return err
	}
	p.stalledBefore = p.clock.read().stalled
	if err := p.judge(p.load); err != nil {
		return err
	}
	got, err := p.listBoth(ctx)
	if err != nil {
		return err
	}
	return errors.Join(p.content.unchanged(got, loosePrefix), l.check(ctx, got), p.insistOn(ctx, "status"))
}

// listBoth is listAll for both sites, which must be equal.
func (p *sites) listBoth(ctx context.Context) (listing, error) {
	var original, copied listing
	var broken error
	err := p.await(ctx, "both sites to list the same revision", func(context.Context) error {
		original, broken = p.source.listAll(ctx)
		if broken == nil {
			copied, broken = p.standby.listAllWith(ctx, "&consistency=stale")
		}
		if broken == nil && original.revision != copied.revision { // leases still expire
			return fmt.Errorf("the source is at %d, the standby at %d", original.revision, copied.revision)
		}
		return nil
	})
	if err := errors.Join(broken, err); err != nil {
		return listing{}, err
	}
	if err := compare(original, copied, differs); err != nil {
		return listing{}, fmt.Errorf("the standby differs from its source at revision %d:\n%w", original.revision, err)
	}
	return original, nil
}
