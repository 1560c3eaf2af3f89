package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/cli/backups"
	"github.com/settkv/sett/internal/state/setup"
	"github.com/settkv/sett/internal/storage/manifest"
	"github.com/settkv/sett/internal/transfer"
	"github.com/settkv/sett/kv"
)

const setupHelp = `To replace a lost cluster, start empty nodes and restore its TARGET. With --with-setup its
newest tokens, users, policies, quotas and settings come back before any key can be read.
That fails in a cluster that has revoked a token. It is the default on a terminal if the
cluster has never had a key, or if closed data would be open. With --keys-only, the default
otherwise, only keys change.`

// maxLateChanges bounds the changes of tokens and policies for which an upload pauses. A node ends one that stalls.
const maxLateChanges = 200

var errNoSetup = errors.New("--with-setup needs a TARGET or a scheduled backup; this backup has only keys")

// setupFlags say whether a restore brings back tokens, users, policies, quotas and settings.
type setupFlags struct{ with, keysOnly bool }

func (f *setupFlags) add(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.with, "with-setup", false, "also restore the tokens, users, policies, quotas and settings")
	cmd.Flags().BoolVar(&f.keysOnly, "keys-only", false, "leave out the tokens, users, policies, quotas and settings")
}

// check rejects contradictory flags. partial is set for a restore of some keys.
func (f *setupFlags) check(partial bool) error {
	switch {
	case f.with && f.keysOnly:
		return usagef("give --with-setup or --keys-only, not both")
	case f.with && partial:
		return usagef("--with-setup restores a whole cluster, so it can't be combined with --prefix or --missing-only")
	}
	return nil
}

// setupRestore is the part of sett restore that is not about keys.
type setupRestore struct {
	setupFlags
	conn  *connection
	chain *backups.Chain
	// attended is set if a person confirms a restore of all keys.
	attended bool

	cluster kv.ClusterInfo
	open    bool        // the cluster needs no token
	used    bool        // the cluster has keys, or has had some
	plan    *setup.Plan // nil if only keys are restored
}

// prepare decides what becomes of the setup, and says so. It changes nothing. Call remove at the end of the command,
// also after an error.
func (r *setupRestore) prepare(chain *backups.Chain, partial bool) (remove func(), err error) {
	r.chain = chain
	r.attended = !partial && r.conn.app.canAsk()
	wanted := r.with || r.attended && !r.keysOnly && !r.conn.cmd.Flags().Changed("with-setup")
	remove = func() {}
	if wanted {
		if remove, err = chain.Spool(r.conn.cmd.Context(), "a restore with the setup"); err != nil {
			return remove, err
		}
	}
	if !wanted && chain.Plan == nil {
		return remove, nil // the restore itself reads the setup of files
	}
	return remove, r.conn.stream(func(ctx context.Context, cl *client.Client) error {
		err := chain.ReadSetup(ctx) // the keys alone don't need it
		if wanted && err != nil {
			return fmt.Errorf("nothing was restored: %w", err)
		}
		if wanted {
			if err := r.decide(ctx, cl); err != nil {
				return err
			}
		}
		if err := r.checkEncryption(ctx, cl); err != nil {
			return err
		}
		if r.plan != nil {
			r.announce()
		} else if partial || r.attended { // a restore of some keys may fail halfway
			r.warnIfOpen(ctx, cl, "will be")
		}
		return nil
	})
}

func (r *setupRestore) announce() {
	_, s := r.chain.Origin()
	a := r.conn.app
	fmt.Fprintf(a.err, "sett: the restore also brings back %s; sett undo takes back only keys\n", describeSetup(s))
	if s.Closed && r.open {
		fmt.Fprintln(a.err, "sett: afterwards every request needs a token of the backup's cluster")
	}
	a.warnAbout("the backup replaces these tokens and policies", r.plan.Replaced)
	a.warnAbout("these tokens of the backup are left out, because the cluster keeps its own token or policy "+
		"of the same name", r.plan.Skipped)
	if r.open || len(r.plan.Others) > 1 {
		a.warnAbout("these tokens of the cluster stay, and also hold for the restored keys", r.plan.Others)
	}
	if next := r.chain.Successor; next != "" && next != r.cluster.ID {
		a.warnOf("the later cluster " + input.Printable(next) + " may have revoked tokens of this backup; " +
			"for its setup, restore it first, and then this backup with --keys-only")
	}
	if r.used {
		if r.limits().Settings != s.Settings {
			fmt.Fprintln(a.err, "sett: the cluster has data, so undo-window and history-retention are not shortened")
		}
		a.warnAbout("these limits and quotas of the backup can hinder sett undo; raise them before an undo",
			setup.Obstacles(s.Settings, transfer.SetupOfBackup(s).Quotas, r.cluster.Settings))
	}
	a.warnOfLostTokens(s)
	if slices.ContainsFunc(s.Tokens, func(t kv.Token) bool { return t.User }) {
		a.warnOfOldLogins(r.cluster.FeatureLevel)
	}
}

// limits returns the settings and quotas that the cluster gets.
func (r *setupRestore) limits() *manifest.Setup {
	_, s := r.chain.Origin()
	if r.used {
		kept := *s
		kept.Settings = setup.KeepHistory(s.Settings, r.cluster.Settings)
		return &kept
	}
	return s
}

// run calls restore, which restores the keys, and restores the setup with them.
func (r *setupRestore) run(ctx context.Context, cl *client.Client, restore func(*client.Client) error) error {
	if r.plan == nil {
		err := restore(cl)
		if err == nil {
			r.warnIfOpen(ctx, cl, "is now")
		}
		return err
	}
	origin, s := r.chain.Origin()
	// The restore has a token of its own, so that it can go on once it has closed the cluster. The revocation of that
	// token also marks the cluster as no longer new.
	own, secret := newAdministrator(restoreTokenPrefix(origin))
	// After a wrong backup, the person has no token for sett undo.
	handOver := r.open && r.attended && s.Closed && r.used
	if r.open {
		var err error
		admin := *r.conn
		admin.token = secret
		if cl, err = admin.dial(); err != nil {
			return err
		}
		defer cl.Close()
	}
	r.plan.AddAdministrator(own)
	if handOver {
		fmt.Fprintf(r.conn.app.err, "sett: if you have no token of the backup's cluster, use %s afterwards, "+
			"which ends in a day:\nSETT_TOKEN=%s\n", own.Name, secret)
	}
	if err := r.apply(ctx, cl, restore); err != nil {
		return err
	}
	fmt.Fprintf(r.conn.app.err, "sett: restored %s\n", describeSetup(s))
	if handOver {
		return nil
	}
	if err := cl.DeleteToken(ctx, own.Name); err != nil && kv.AsError(err).Code != kv.CodeUnauthenticated {
		r.conn.app.warnOf(fmt.Sprintf("the restore's own token %s was not revoked: %v", own.Name, err))
	}
	return nil
}

// apply changes the tokens when all keys are loaded, and none can be read yet. A restore that fails or is interrupted
// earlier leaves them as they are, and can be repeated with the same credentials.
func (r *setupRestore) apply(ctx context.Context, cl *client.Client, restore func(*client.Client) error) error {
	if err := setup.Limits(ctx, cl, r.limits()); err != nil {
		return fmt.Errorf("%w; no key was restored", err)
	}
	if len(r.plan.Changes) > maxLateChanges {
		if err := r.plan.Apply(ctx, cl); err != nil {
			return fmt.Errorf("%w; no key was restored", err)
		}
	}
	failed := make(chan error, 1)
	r.chain.BeforeSwitch = func(ctx context.Context) error {
		err := r.plan.Apply(ctx, cl)
		if err != nil && ctx.Err() == nil {
			failed <- err
		}
		return err
	}
	err := restore(cl)
	if len(failed) > 0 { // the upload has blamed the backup
		err = fmt.Errorf("%w; no key was restored", <-failed)
	}
	if err != nil {
		r.conn.app.warnOf("the backup's settings and quotas are in force; run the command again, " +
			"with an administrator's token of the backup's cluster if it asks for one")
	}
	return err
}

// warnIfOpen warns if the cluster needs no token, and the backup's cluster did or may have. verb gives the tense.
func (r *setupRestore) warnIfOpen(ctx context.Context, cl *client.Client, verb string) {
	origin, s := r.chain.Origin()
	if s != nil && !s.Closed {
		return
	}
	if id, _ := cl.WhoAmI(ctx); id.Name != "" { // after an error, a needless warning is better than none
		return
	}
	if s != nil {
		flags := "--with-setup"
		if r.chain.Plan != nil {
			flags += " --from-cluster " + input.Printable(origin)
		}
		r.conn.app.warnOf("the backup's cluster required tokens and this one does not, so its closed data " + verb +
			" open to everybody; restore all keys with " + flags + ", or run sett auth enable")
	} else if info, _ := cl.Cluster(ctx); info.ID != origin {
		r.conn.app.warnOf("the backup brings no tokens and this cluster requires none, so its data " + verb +
			" open to everybody; if it was closed, run sett auth enable")
	}
}

func describeSetup(s *manifest.Setup) string {
	return fmt.Sprintf("the settings, %d tokens, %d policies and %d quotas",
		len(s.Tokens), len(s.Policies), len(s.Quotas))
}

// warnOfLostTokens names the users whose token no backup has.
func (a *app) warnOfLostTokens(s *manifest.Setup) {
	var names []string
	for _, t := range s.Tokens {
		if t.Password != "" {
			names = append(names, t.Name)
		}
	}
	a.warnAbout("these users keep their passwords, but lose any token (sett token rotate makes a new one)", names)
}

// warnOfOldLogins warns if a cluster of this feature level would accept logins that have ended elsewhere.
func (a *app) warnOfOldLogins(level uint64) {
	if level < feature.EndedLogins {
		a.warnOf("this cluster's version accepts JWTs that a new password has ended in the old cluster; " +
			"if you use --auth-token=jwt, change its key")
	}
}

// warnAbout prints a warning that ends with the names, unless there are none.
func (a *app) warnAbout(text string, names []string) {
	shown := make([]string, len(names))
	for i, name := range names {
		shown[i] = shownName(name)
	}
	if len(shown) > 0 {
		a.warnOf(text + ": " + strings.Join(shown, ", "))
	}
}
