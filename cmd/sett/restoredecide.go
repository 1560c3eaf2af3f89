package main

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/backup/diff"
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/cli/backups"
	"github.com/settkv/sett/internal/state/setup"
	"github.com/settkv/sett/internal/storage/manifest"
	"github.com/settkv/sett/kv"
)

// decide makes the plan, unless the cluster must keep its own setup.
func (r *setupRestore) decide(ctx context.Context, cl *client.Client) error {
	origin, s := r.chain.Origin()
	if s == nil && r.with {
		return errNoSetup
	} else if s == nil {
		return nil
	}
	has, err := r.readCluster(ctx, cl)
	if errors.Is(err, kv.ErrForbidden) && !r.with {
		return r.keepOwn("your token lacks the permission auth", has)
	} else if err != nil {
		return fmt.Errorf("the setup can't be restored (--keys-only leaves it out): %w", err)
	}
	source := setup.Changes(s, time.Now())
	if has.Enabled { // it knows the caller's token already, perhaps under another name
		source = slices.DeleteFunc(source, func(c kv.AccessChange) bool {
			return c.SetToken != nil && c.SetToken.Hash == kv.HashToken(r.conn.token)
		})
	}
	plan := setup.NewPlan(setup.Destination{Access: has, Level: r.cluster.FeatureLevel, Keep: has.Enabled}, source)
	closes := r.open && s.Closed
	switch {
	case r.rescuesNothing():
		return errors.New("nothing was restored: the backup is of a cluster without keys and tokens; check the " +
			"target's address, and that it is mounted. To restore it anyway, give --from-cluster " +
			input.Printable(origin))
	case origin == r.cluster.ID:
		return r.keepOwn("it has made this backup", kv.AccessState{})
	case len(has.Tokens) > 0 && !has.NeverRevoked, hasOtherSetup(has, origin):
		return r.keepRevocations(ctx, cl, source, has)
	case r.with && r.chain.Successor == r.cluster.ID && !r.changesNoKey(ctx, cl):
		return errors.New("nothing was restored: this cluster was restored already, and its keys differ from those " +
			"of the cluster that it has replaced; --keys-only restores its own backups. To go back to the replaced " +
			"cluster's keys, add --from-cluster " + input.Printable(origin))
	case r.with:
	case r.used && !closes: // no undo takes back the setup of a wrong backup
		return r.keepOwn("it has data; --with-setup adds those of the backup", has)
	case has.Enabled && len(plan.Others) > 1: // a deployment creates the first administrator
		return r.keepOwn("it has other tokens; --with-setup adds those of the backup", has)
	}
	r.plan = plan
	return r.warnOfOwnQuotas(ctx, cl)
}

// rescuesNothing reports whether a rescue has found only a cluster that was never used, as at an unmounted target.
func (r *setupRestore) rescuesNothing() bool {
	_, s := r.chain.Origin()
	unused := r.chain.Plan != nil && r.chain.Plan.End.Revision <= 1 && len(s.Tokens) == 0
	return unused && (r.with || !r.used) && !r.conn.cmd.Flags().Changed("from-cluster")
}

// restoreTokenPrefix returns the beginning of the name of the token with which a cluster's setup is restored.
func restoreTokenPrefix(origin string) string {
	return fmt.Sprintf("restore-%08x", crc32.ChecksumIEEE([]byte(origin)))
}

var restoreTokenName = regexp.MustCompile(`^restore-[0-9a-f]{8}-\w{8}$`)

// hasOtherSetup reports whether the restore of another cluster than origin has left its token.
func hasOtherSetup(has kv.AccessState, origin string) bool {
	return slices.ContainsFunc(has.Tokens, func(t kv.Token) bool {
		return restoreTokenName.MatchString(t.Name) && !strings.HasPrefix(t.Name, restoreTokenPrefix(origin))
	})
}

// warnOfOwnQuotas names the quotas that the backup lacks. An interrupted restore of another one may have set them.
func (r *setupRestore) warnOfOwnQuotas(ctx context.Context, cl *client.Client) error {
	_, s := r.chain.Origin()
	quotas, err := cl.Quotas(ctx)
	var names []string
	for _, own := range quotas {
		if !slices.ContainsFunc(s.Quotas, func(q manifest.Quota) bool { return string(q.Directory) == own.Directory }) {
			names = append(names, own.Directory)
		}
	}
	r.conn.app.warnAbout("the cluster's quotas of these directories stay, although the backup lacks them", names)
	return err
}

// readCluster sets the fields that describe the running cluster, and returns its tokens and policies.
func (r *setupRestore) readCluster(ctx context.Context, cl *client.Client) (has kv.AccessState, err error) {
	r.cluster, err = cl.Cluster(ctx)
	if err != nil {
		return has, err
	}
	has, err = cl.AccessState(ctx)
	if err != nil {
		return has, err
	}
	status, err := cl.Status(ctx)
	r.open = !has.Enabled
	r.used = status.Revision > 1
	return has, err
}

// keepRevocations decides for a cluster that may have revoked tokens of the source. --with-setup fails there, unless
// it repeats a restore that has succeeded.
func (r *setupRestore) keepRevocations(
	ctx context.Context, cl *client.Client, source []kv.AccessChange, has kv.AccessState,
) error {
	const why = "it has taken a setup already, or may have revoked tokens of the backup"
	var missing []string
	own := tokenNames(has)
	for _, c := range source {
		if c.SetToken != nil && !slices.Contains(own, c.SetToken.Name) {
			missing = append(missing, c.SetToken.Name)
		}
	}
	r.conn.app.warnAbout("these tokens of the backup don't come back", missing)
	if r.with && (len(missing) > 0 || !r.changesNoKey(ctx, cl)) {
		return errors.New("nothing was restored: the cluster can't take the backup's setup, because " + why +
			". Unless it has the right data already, restore into new nodes with empty data directories, " +
			"or give --keys-only to keep this cluster's tokens")
	}
	return r.keepOwn(why, has)
}

// changesNoKey reports whether the cluster is known to have exactly the keys of the backup.
func (r *setupRestore) changesNoKey(ctx context.Context, cl *client.Client) bool {
	same := true
	_, err := r.chain.RestoreRange(ctx, cl, backups.RangeOptions{
		DryRun: true, Progress: io.Discard, Found: func(string, diff.Kind) { same = false },
	})
	return same && err == nil
}

// keepOwn says why the setup is not restored, and names the tokens of has. It fails if that would open closed data.
func (r *setupRestore) keepOwn(why string, has kv.AccessState) error {
	text := "the cluster keeps its tokens, policies, quotas and settings, because " + why
	if _, s := r.chain.Origin(); r.open && s.Closed {
		return errors.New(text + ". It needs no token, so the backup's closed data would be open: " +
			"run sett auth enable first, or give --keys-only")
	}
	fmt.Fprintln(r.conn.app.err, "sett: "+text)
	if has.Enabled {
		r.conn.app.warnAbout("only the running cluster's own tokens will have access to the restored keys",
			tokenNames(has))
	}
	return nil
}

func tokenNames(has kv.AccessState) (names []string) {
	for _, t := range has.Tokens {
		names = append(names, t.Name)
	}
	return names
}

// checkEncryption objects if the cluster would save the data of an encrypted target as plain text. For a restore of
// only keys it just warns.
func (r *setupRestore) checkEncryption(ctx context.Context, cl *client.Client) error {
	if r.chain.Plan == nil || !r.chain.Plan.Full.Encrypted {
		return nil
	}
	status, err := cl.Status(ctx)
	if err != nil || !status.Backup.Scheduled || status.Backup.Encrypted {
		return err
	}
	const problem = "the backup is encrypted, but this cluster saves its data as plain text at its backup-target; " +
		"restart the nodes with backup-key-file"
	if r.plan != nil {
		return errors.New("nothing was restored: " + problem)
	}
	r.conn.app.warnOf(problem)
	return nil
}
