package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/cli/contexts"
	"github.com/settkv/sett/internal/cli/rolling"
)

// rollingRestore is sett snapshot rolling-restore. It extends sett restore, and so has all of its flags.
type rollingRestore struct {
	conn                     *connection
	restore                  func(*cobra.Command, []string) error
	compose, resume          bool
	replace, limit, stateDir string
}

func (a *app) snapshotRollingRestoreCommand() *cobra.Command {
	cmd := a.snapshotRestoreCommand()
	r := &rollingRestore{conn: a.connections[len(a.connections)-1], restore: cmd.RunE}
	cmd.Use = "rolling-restore {DIR | FILE [INCREMENT...] | TARGET | --continue}"
	cmd.Short = "Restore a backup, and give every node an empty disk in turn"
	cmd.Long = `Restore a backup as sett restore does, and then give every node an empty disk, one at a
time, the leader last. Each node leaves the cluster, starts without data, and has all data
again before the next one leaves. Clients go on. A DIR of sett snapshot rolling stands for
its newest backup.

A cluster of sett dev needs no flag. For Docker Compose give --compose. Elsewhere --replace
names a command that stops a node, empties its data directory and starts it again. It gets
the node's id as its last argument. If it fails, its exit code is that of this command.

The cluster needs three voters, and the token the permissions snapshots and members. The
command stops before a node would leave while another is not ready.

After an interruption, run it again as the same user on the same machine. It repeats neither
the restore nor a finished node, so the writes since the restore stay. After an hour or an
undo, only --continue goes on.`
	cmd.Args, cmd.RunE = cobra.ArbitraryArgs, r.run
	fs := cmd.Flags()
	fs.BoolVar(&r.compose, "compose", false, composeUsage)
	fs.Var((*nonEmpty)(&r.replace), "replace", "command that gives a node an empty disk")
	fs.BoolVar(&r.resume, "continue", false, "finish an interrupted rolling restore, without its backup")
	fs.StringVar(&r.limit, "limit", "10m", "how long each node may take to come back")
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

func (r *rollingRestore) execute(run *rolling.Restore, args []string) error {
	cmd, log, order := r.conn.cmd, r.conn.app.err, input.Printable(strings.Join(run.Left(), ", "))
	if dry, _ := cmd.Flags().GetBool("dry-run"); dry {
		fmt.Fprintln(log, "sett: these nodes would get an empty disk in turn: "+order)
		if run.Restored() {
			return nil
		}
		return r.restore(cmd, args)
	}
	fmt.Fprintln(log, "sett: these nodes will get an empty disk in turn: "+order)
	err := run.RestoreOnce(cmd.Context(), func(beforeSwitch func(context.Context) error) error {
		if err := beforeSwitch(cmd.Context()); err != nil {
			return err
		}
		return r.restore(cmd, args)
	})
	if err != nil {
		return err
	}
	err = r.conn.stream(func(ctx context.Context, _ *client.Client) error { return run.ReplaceDisks(ctx) })
	if failed, ok := errors.AsType[*exec.ExitError](err); ok && failed.ExitCode() > 0 {
		return &codedError{failed.ExitCode(), err}
	}
	return err
}

// config checks the command line, and returns all settings but the cluster and the source.
func (r *rollingRestore) config(args []string) (c rolling.Config, err error) {
	a := r.conn.app
	c.Log, c.Dir = a.err, filepath.Dir(contexts.Path(a.getenv)) // without a home, that is the current directory
	c.Limit, err = positiveDuration("--limit", r.limit)
	if err == nil && r.stateDir != "" {
		c.Dir, err = input.Path(r.stateDir)
	}
	switch {
	case err != nil:
	case r.resume == (len(args) > 0):
		err = usagef("name a backup, or give --continue alone to finish an interrupted rolling restore")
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
	for name := range strings.FieldsSeq("at revision from-cluster prefix missing-only keep-revisions with-setup") {
		if f := cmd.Flags().Lookup(name); f.Changed {
			given = append(given, "--"+name+"="+f.Value.String())
		}
	}
	return given
}
