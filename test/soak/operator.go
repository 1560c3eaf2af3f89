//go:build linux

package soak

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/procs"
)

const (
	// changesInterval is the backup-changes-interval of a careless operator's cluster.
	changesInterval = 200 * time.Millisecond
	// adminToken protects nothing: the nodes listen only on loopback.
	adminToken = "the-token-of-the-careless-operator"
)

// operator is the careless operator of a cluster that requires tokens. It is the only writer, so it knows the keys at
// every revision. It uses the commands of the tested binary.
type operator struct {
	*run
	rng       *rand.Rand // of the current round
	clusterID string
	states    []listing // after each change, oldest first; only their values count
	writes    int
	denied    []string // tokens that must not read secretKey
	// Older binaries lack these features. The operator then does what their manuals say.
	reportsRestorable, restoresSetup bool
}

// file returns the path of one of the operator's files. They last as long as the cluster.
func (o *operator) file(name string) string { return filepath.Join(o.dir, "operator", name) }

// newOperator prepares the operator of a new cluster. Call it before the nodes start.
func (r *run) newOperator(ctx context.Context) (*operator, error) {
	o := &operator{run: r, states: []listing{{keys: map[string]blackbox.Seen{}}}}
	if err := errors.Join(os.RemoveAll(o.file("")), os.Mkdir(o.file(""), 0o700), o.makeKeys()); err != nil {
		return nil, err
	}
	for _, n := range r.nodes {
		n.AddFlags("--undo-window", "1h", "--backup-changes-interval", changesInterval.String())
		n.AddFlags(o.usualSettings().flags()...)
	}
	backupHelp, backupErr := o.sett(ctx, "backup", "--help")
	restoreHelp, restoreErr := o.sett(ctx, "restore", "--help")
	o.reportsRestorable = strings.Contains(backupHelp, "--now")
	o.restoresSetup = strings.Contains(restoreHelp, "--with-setup")
	return o, errors.Join(backupErr, restoreErr)
}

// setUp makes the new cluster require tokens, and writes its first keys.
func (o *operator) setUp(ctx context.Context) error {
	ctx = blackbox.WithToken(ctx, adminToken)
	if err := o.identify(ctx); err != nil {
		return err
	}
	hash := fmt.Sprintf(`{"sha256":"%x"}`, sha256.Sum256([]byte(adminToken)))
	url := o.nodes[0].URL + "/v1/auth/enable?timeout=60s"
	if _, err := blackbox.Call(ctx, http.MethodPost, url, hash, "Content-Type", "application/json"); err != nil {
		return err
	}
	return errors.Join(o.makeDeniedTokens(ctx), o.change(ctx, http.MethodPut, secretKey),
		o.change(ctx, http.MethodPut, mortalKey), o.checkPresent(ctx))
}

// identify waits until a new cluster is whole, and records its id.
func (o *operator) identify(ctx context.Context) error {
	if _, err := o.awaitWhole(ctx); err != nil {
		return err
	}
	resp, err := blackbox.Send(ctx, http.MethodGet, o.nodes[0].URL+"/v1/status", "")
	o.clusterID = resp.Header.Get("Sett-Cluster")
	return err
}

// sett runs a command against the cluster, as its administrator and without a terminal.
func (o *operator) sett(ctx context.Context, args ...string) (string, error) {
	ctx, cancel := o.clock.within(ctx, patience)
	defer cancel()
	cmd := procs.Command(o.binary, args...)
	cmd.Env = append(cmd.Env, "SETT_ENDPOINTS="+strings.Join(urls(o.nodes), ","), "SETT_TOKEN="+adminToken)
	out, err := procs.Output(ctx, cmd)
	return strings.TrimSpace(out), err
}

// playRound makes one mistake and corrects it. The target must then restore the present again.
func (o *operator) playRound(ctx context.Context) error {
	ctx = blackbox.WithToken(ctx, adminToken)
	o.rng = rand.New(rand.NewPCG(o.seed, uint64(o.round)))
	k := planMistake(o.rng, o.faultsOf(o.mode), o.tally.injected)
	o.say("round %d: %s", o.round, k)
	stopProbes := o.startProbes(ctx)
	mistake := func(ctx context.Context) error { return mistakes[k](o, ctx) }
	err := inTurn(ctx, o.write, mistake, o.write, o.upset, o.checkKeys, o.checkPresent)
	err = errors.Join(stopProbes(), o.checkEncrypted(o.backupTarget()), err, o.violations())
	if err != nil {
		return fmt.Errorf("%s: %w", k, err)
	}
	o.tally.injected[k]++
	o.tally.effective[k]++ // each mistake has changed the cluster or its target
	return nil
}

// inTurn runs steps until one fails.
func inTurn(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (o *operator) present() listing { return o.states[len(o.states)-1] }

// change gives a key a value that no key has had, or deletes it.
func (o *operator) change(ctx context.Context, method, key string) error {
	o.writes++
	next := listing{keys: maps.Clone(o.present().keys)}
	delete(next.keys, key)
	path, value := "/v1/kv/"+key+"?timeout=5s", ""
	if method == http.MethodPut {
		value = fmt.Sprint("secret ", o.writes)
		next.keys[key] = blackbox.Seen{Exists: true, Value: []byte(value)}
	}
	if key == mortalKey {
		path += fmt.Sprint("&ttl=", mortalTTL)
	}
	err := o.await(ctx, method+" "+path, func(ctx context.Context) error {
		url := o.nodes[o.writes%o.voters].URL + path
		resp, err := blackbox.Send(ctx, method, url, value, "Idempotency-Key", fmt.Sprint("operator-", o.writes))
		if err != nil || !resp.OK() {
			return cmp.Or(err, errors.New(resp.String()))
		}
		_, err = fmt.Sscan(resp.Header.Get("Sett-Revision"), &next.revision)
		return err
	})
	if err != nil {
		return err
	}
	o.tally.acked++
	return o.record(next)
}

// record adds a state, and checks that the revision has risen.
func (o *operator) record(next listing) error {
	if last := o.present().revision; next.revision <= last {
		return fmt.Errorf("revision %d follows revision %d", next.revision, last)
	}
	o.states = append(o.states, next)
	return nil
}

// write changes random keys, slowly enough for several files of changes. It returns right after the last change.
func (o *operator) write(ctx context.Context) error {
	for range 12 {
		wait.For(ctx, changesInterval/4)
		method, key := oneOf(o.rng, http.MethodPut, http.MethodDelete), fmt.Sprint("data/", o.rng.IntN(40))
		if !o.present().keys[key].Exists {
			method = http.MethodPut
		}
		if err := o.change(ctx, method, key); err != nil {
			return err
		}
	}
	return o.change(ctx, http.MethodPut, secretKey)
}

// checkKeys checks that all nodes have the present keys.
func (o *operator) checkKeys(ctx context.Context) error {
	got, err := o.listAll(ctx)
	return cmp.Or(err, sameValues(o.present(), got))
}

// setBack runs a command that must give all nodes the values of want, at a higher revision.
func (o *operator) setBack(ctx context.Context, want listing, args ...string) error {
	if _, err := o.sett(ctx, args...); err != nil {
		return err
	}
	got, err := o.listAll(ctx)
	if err := cmp.Or(err, sameValues(want, got)); err != nil {
		return fmt.Errorf("after sett %s:\n%w", strings.Join(args, " "), err)
	}
	return o.record(got)
}

// upset kills the leader or all nodes in half of the cases, and waits until the cluster is whole.
func (o *operator) upset(ctx context.Context) error {
	order, err := o.awaitWhole(ctx)
	victims := oneOf(o.rng, 0, 0, 1, o.voters)
	if err != nil || victims == 0 {
		return err
	}
	o.say("  kill of %s", names(order[:victims]))
	_, _ = takeDown(order[:victims], syscall.SIGKILL)(ctx) // this ending never fails
	_, err = o.awaitWhole(ctx)
	return err
}

// planMistake returns one of the kinds that were made least often, so that a short run has many kinds.
func planMistake(rng *rand.Rand, enabled []kind, made map[kind]int) kind {
	rng.Shuffle(len(enabled), func(i, j int) { enabled[i], enabled[j] = enabled[j], enabled[i] })
	return slices.MinFunc(enabled, func(a, b kind) int { return made[a] - made[b] })
}
