package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/contexts"
	"github.com/settkv/sett/cmd/sett/rolling"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// rollingRestore is sett snapshot rolling-restore. It extends sett restore, and so has all of its flags.
type rollingRestore struct {
	*restoreCommand
	compose, resume      bool
	restart, newSettings bool
	replace, stateDir    string
	limit                time.Duration
}

func (a *app) snapshotRollingRestoreCommand() *cobra.Command {
	r := &rollingRestore{restoreCommand: a.newRestoreCommand()}
	cmd := r.conn.cmd
	cmd.Use = "rolling-restore {DIR | FILE [INCREMENT...] | TARGET | --continue}"
	cmd.Short = "Restore a backup, and give every node an empty disk in turn"
	cmd.Long = `Restore a backup as sett restore does, and then give every node an empty disk, one at a
time, the leader last. Each node leaves the cluster, starts without data, and has all data
again before the next one leaves. Clients go on. A DIR of sett snapshot rolling stands for
its newest backup.

A cluster of sett dev needs no flag. For Docker Compose give --compose. Elsewhere --replace
names a command that stops a node, empties its data directory and starts it again. It gets
the node's id as its last argument. Its syntax and its first program are checked before any
change. If it fails later, its exit code is that of this command.

The cluster needs three voters, and the token the permissions snapshots and members. The
command stops before a node would leave while another is not ready. It refuses a node whose
settings would not lead it back with an empty disk, such as bootstrap-expect 1.

After an interruption, run it again. It repeats neither the restore nor a finished node, so
the writes since the restore stay. On another machine, with another backup, or after an undo
or another restore of all keys, it refuses: --continue then keeps the data, and --restart
restores again.`
	cmd.Args, cmd.RunE = cobra.ArbitraryArgs, r.run
	fs := cmd.Flags()
	fs.BoolVar(&r.compose, "compose", false, composeUsage)
	fs.Var((*nonEmpty)(&r.replace), "replace", "command that gives a node an empty disk")
	fs.BoolVar(&r.resume, "continue", false, "finish an interrupted rolling restore, without its backup")
	fs.BoolVar(&r.restart, "restart", false, "give an interrupted rolling restore up, and restore again")
	fs.BoolVar(&r.newSettings, "new-settings", false, "don't check the nodes' settings and image, which may change")
	fs.Var(parsed(&r.limit, "10m", positive), "limit", "how long each node may take to come back")
	fs.Var((*nonEmpty)(&r.stateDir), "state-dir", "directory that records the progress (default that of the contexts)")
	return cmd
}

func (r *rollingRestore) run(cmd *cobra.Command, args []string) error {
	config, err := r.config(args)
	if err != nil {
		return err
	}
	if !r.resume {
		config.Source = rolling.NewSource(args, selectingFlags(cmd))
	}
	config.SHA256 = func(ctx context.Context) (string, error) {
		t, err := r.open(args)
		if err != nil {
			return "", err
		}
		defer t.close()
		return rolling.SHA256(ctx, &t.Job)
	}
	var run *rolling.Restore
	err = r.conn.stream(func(ctx context.Context, cl *client.Client) (err error) {
		config.Cluster = r.conn.surveyor(cl)
		run, err = rolling.Open(ctx, config)
		return err
	})
	if errors.Is(err, rolling.ErrNoReplacer) {
		return asUsage(err)
	}
	if err != nil {
		return err
	}
	defer run.Close()
	return r.execute(run, args)
}

// restore does the work of sett restore, unless an earlier run has done it.
func (r *rollingRestore) restore(run *rolling.Restore, args []string) error {
	if run.Restored() {
		return nil
	}
	t, err := r.open(args)
	if err != nil {
		return err
	}
	defer t.close()
	if r.dryRun {
		return t.run()
	}
	plan, err := t.agree()
	if err != nil {
		return err
	}
	return r.conn.stream(func(ctx context.Context, _ *client.Client) error {
		return run.RestoreOnce(ctx, func() (kv.Revision, error) {
			res, err := t.carryOut(plan)
			return res.Restored.Revision, err
		})
	})
}

func (r *rollingRestore) execute(run *rolling.Restore, args []string) error {
	if project, ok := run.Replacer.(*rolling.Compose); ok && !r.newSettings {
		if name := project.Retagged(r.conn.cmd.Context()); name != "" {
			return fmt.Errorf("nothing was changed: the image %s has changed since the nodes started, so new containers "+
				"may be an upgrade; give --new-settings if they should get it", input.Printable(name))
		}
	}
	verb := "will"
	if r.dryRun {
		verb = "would"
	}
	if order := strings.Join(run.Left(), ", "); order != "" {
		fmt.Fprintf(run.Log, "sett: these nodes %s get an empty disk in turn: %s\n", verb, input.Printable(order))
	}
	if err := r.restore(run, args); err != nil || r.dryRun {
		return err
	}
	err := r.conn.stream(func(ctx context.Context, _ *client.Client) error { return run.ReplaceDisks(ctx) })
	if failed, ok := errors.AsType[*exec.ExitError](err); ok && failed.ExitCode() > 0 {
		return &codedError{failed.ExitCode(), err}
	}
	return err
}

// config checks the command line, and returns all settings but the cluster and the source.
func (r *rollingRestore) config(args []string) (c rolling.Config, err error) {
	a := r.conn.app
	c.Log, c.Dir = a.err, filepath.Dir(contexts.Path(a.getenv)) // without a home, that is the current directory
	c.Restart, c.NewSettings = r.restart, r.newSettings
	c.Limit = r.limit
	if r.stateDir != "" {
		c.Dir, err = input.Path(r.stateDir)
	}
	switch {
	case err != nil:
	case r.resume == (len(args) > 0):
		err = usagef("name a backup, or give --continue alone to finish an interrupted rolling restore")
	case r.resume && r.restart:
		err = usagef("give --continue or --restart, not both")
	case r.compose && r.replace != "":
		err = usagef("give --compose or --replace, not both")
	case r.compose:
		c.Replacer, err = r.conn.openCompose()
	case strings.TrimSpace(r.replace) != "":
		c.Replacer = rolling.Command{Line: r.replace, Environ: a.environ, In: r.conn.cmd.InOrStdin(), Out: verbatim(a.err)}
	default:
		c.Replacer = &rolling.Dev{}
	}
	return c, err
}

// selectingFlags returns the given flags of a restore that decide which data the cluster gets.
func selectingFlags(cmd *cobra.Command) (given []string) {
	const names = "at revision from-cluster prefix missing-only keep-revisions with-setup format"
	for name := range strings.FieldsSeq(names) {
		if f := cmd.Flags().Lookup(name); f.Changed {
			given = append(given, "--"+name+"="+f.Value.String())
		}
	}
	return given
}
