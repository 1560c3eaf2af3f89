package restore_test

import (
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/snapshot/restore"
	"github.com/settkv/sett/snapshot/restore/remote"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/testnode"
)

// A running destination begins with shop/a and shop/own, whose value is "old".
const (
	replaced = "other=new shop/a=new shop/b=new"
	oldKeys  = "shop/a=old shop/own=old"
)

type preset struct {
	name    string
	options restore.Options
	change  func(*restore.Options)
	start   func(*testing.T, sample, restore.Options) destination
	keys    string // after a success
}

// destination runs a preset, and describes the result as a client would find it.
type destination struct {
	run   func(at step) error
	state func() state
}

type state struct {
	keys, tokens   string
	requiresTokens bool
	quotas         int
}

var presets = []preset{
	{"restore --keys-only", restore.Upload(), nil, running, replaced},
	{"restore --with-setup", restore.Restore(), withSetup, running, replaced},
	{"restore --dry-run", restore.Upload(), func(o *restore.Options) { o.DryRun = true }, running, oldKeys},
	{"restore --prefix", restore.Upload(), inShop, running, "shop/a=new shop/b=new"},
	{
		"restore --missing-only", restore.Upload(), func(o *restore.Options) { o.Mode = restore.AddMissing }, running,
		"other=new shop/a=old shop/b=new shop/own=old",
	},
	{"import", restore.Import(), nil, running, replaced + " shop/own=old"},
	{"import --prefix", restore.Import(), inShop, running, "shop/a=new shop/b=new shop/own=old"},
	{"import --from-etcd", restore.Move(), func(o *restore.Options) { o.OnlyIfEmpty = false }, running, replaced},
	{"node restore", restore.NodeRestore(), nil, stopped, replaced},
	{"node restore --prefix", restore.NodeRestore(), inShop, stopped, "shop/a=new shop/b=new"},
	{"takeover", restore.Takeover(), nil, takingOver, replaced},
	{"PUT", restore.Upload(), nil, uploading, replaced},
}

func withSetup(o *restore.Options) { o.Setup = restore.WithSetup }
func inShop(o *restore.Options)    { o.Prefix = "shop/" }

func TestEverySourceWithEveryPresetAndFailure(t *testing.T) {
	long.Test(t)
	for _, s := range makeSamples(t) {
		for _, p := range presets {
			if p.name == "PUT" && (s.live != nil || input.Stat(s.files[0]).IsDir()) {
				continue // it is no body of a request
			}
			t.Run(s.name+"/"+p.name, func(t *testing.T) {
				t.Parallel()
				if p.change != nil {
					p.change(&p.options)
				}
				p.options.AllowOpen, p.options.Force = true, s.format == format.JSON || s.format == format.Badger
				p.test(t, s)
			})
		}
	}
}

func (p preset) test(t *testing.T, s sample) {
	to := p.start(t, s, p.options)
	was := to.state()
	fails := func(at step, cause string) {
		if err := to.run(at); !strings.Contains(fmt.Sprint(err), cause) {
			t.Fatalf("with a failure at %q: got %v, want an error with %q", at, err, cause)
		}
		if now := to.state(); now != was {
			t.Fatalf("a failure at %q has changed %+v to %+v", at, was, now)
		}
	}
	if cause := p.refusalOf(s); cause != "" {
		fails(never, cause)
		return
	}
	setup := p.options.Setup != restore.KeysOnly
	has := map[step]bool{atLimits: setup && s.limits, atKeys: true, atUsers: setup && s.users, atSwitch: true}
	for _, at := range []step{atLimits, atKeys, atSwitch, atUsers} { // a takeover keeps keys that it has loaded
		if has[at] {
			fails(at, causes[at])
		}
	}
	check.Must(t, to.run(never))
	got := to.state()
	hasRoot := strings.Contains(got.tokens, kv.Root)
	if got.keys != p.keys || got.requiresTokens != has[atUsers] || hasRoot != has[atUsers] ||
		(got.quotas == 1) != has[atLimits] {
		t.Errorf("got %+v, want %q after the steps %v", got, p.keys, has)
	}
}

func (p preset) refusalOf(s sample) string {
	switch {
	case p.name == "PUT" && s.format != format.Sett:
		return "sett restore FILE"
	case s.name == "rolling directory" && p.options.Mode == restore.Replace && !p.options.Offline:
		return "the newest backup is of another cluster"
	case p.options.KeepRevisions && (s.format == format.JSON || s.format == format.Badger):
		return "no revisions"
	case p.options.Setup == restore.WithSetup && !s.users:
		return "only keys"
	}
	return ""
}

func stateOf(t *testing.T, n *node.Node) state {
	scan, err := n.Replica().Own().Scan(t.Context(), kv.Scan{}, kv.ReadOptions{}, &request.Trace{})
	check.Must(t, err)
	defer scan.Close()
	s := state{requiresTokens: n.FSM().Access().Enabled(), quotas: len(n.FSM().Quotas())}
	for scan.Next() {
		s.keys = strings.TrimSpace(fmt.Sprintf("%s %s=%s", s.keys, scan.Entry().Item.Key, scan.Entry().Item.Value))
	}
	check.Must(t, scan.Err())
	for _, token := range n.FSM().Access().Tokens() {
		s.tokens += token.Name + " "
	}
	return s
}

type silent struct{ restore.Warnings }

func (*silent) HandOver(string, string) error { return nil }

func startUsed(t *testing.T) (*node.Node, *client.Client) {
	n := testnode.Start(t)
	cl := dial(t, n, "")
	put(t, cl, "old", "shop/a", "shop/own")
	return n, cl
}

func running(t *testing.T, s sample, o restore.Options) destination {
	n, cl := startUsed(t)
	to := remote.Cluster{Client: cl, Report: new(silent), Dial: func(token string) (*client.Client, error) {
		return dial(t, n, token), nil
	}}
	return destination{state: func() state { return stateOf(t, n) }, run: func(at step) error {
		job := restore.Job{Source: failingAt(at, s.open(t, o, cl), o), Destination: to, Options: o, Report: to.Report}
		_, err := job.Do(t.Context())
		return err
	}}
}

func uploading(t *testing.T, s sample, _ restore.Options) destination {
	n, cl := startUsed(t)
	return destination{state: func() state { return stateOf(t, n) }, run: func(at step) error {
		_, err := cl.RestoreWith(t.Context(), breaking(at, s.content(t)), client.RestoreOptions{KeysOnly: true})
		return err
	}}
}

func stopped(t *testing.T, s sample, o restore.Options) destination {
	loaded, err := config.Load(config.Sources{})
	check.Must(t, err)
	cfg := loaded.Config
	cfg.ID, cfg.DataDir = "n1", t.TempDir()
	cfg.Badger.MemTableBytes = 8 << 20
	opts := node.Options{
		Logger: slog.New(slog.DiscardHandler), HeartbeatTimeout: 20 * time.Millisecond,
		Timing: cluster.Timing{Formation: 2 * time.Millisecond, Reconcile: 20 * time.Millisecond},
	}
	return destination{
		run: func(at step) error {
			job := restore.Job{Source: failingAt(at, s.open(t, o, nil), o), Options: o, Report: new(silent)}
			_, err := node.RestoreJob(t.Context(), cfg, opts, job)
			return err
		},
		state: func() state {
			if entries, err := os.ReadDir(cfg.DataDir); err == nil && len(entries) == 0 {
				return state{}
			}
			return stateOf(t, testnode.Start(t, func(c *config.Config, _ *node.Options) { c.DataDir = cfg.DataDir }))
		},
	}
}

// takingOver lets clients in only after a success, as the stand-in does. So it tests that each failure is reported, and
// that the next attempt completes what it has left.
func takingOver(t *testing.T, s sample, o restore.Options) destination {
	n := testnode.Start(t)
	var visible state
	return destination{state: func() state { return visible }, run: func(at step) error {
		r := n.Replica()
		has, err := r.Own().AccessState(t.Context(), &request.Trace{})
		check.Must(t, err)
		to := restore.State{Cluster: r.Cluster(t.Context()), Status: r.Status(), Access: has}
		job := restore.Job{
			Source: &faulty{Source: s.open(t, o, nil), at: at}, Destination: restore.Local{Session: r.Own(), State: to},
			Options: o, Report: new(silent),
		}
		_, err = job.Do(t.Context())
		if err == nil {
			visible = stateOf(t, n)
		}
		return err
	}}
}
