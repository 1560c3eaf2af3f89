package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/cmd/sett/standin"
	"github.com/settkv/sett/cmd/sett/standin/etcdflags"
	"github.com/settkv/sett/cmd/sett/standin/takeover"
)

func (a *app) precheckCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "precheck SNAPSHOT [-- ETCD_FLAG...]",
		Short: "List what would stop the move from etcd, or change after it",
		Long: `Check a member of etcd for the move to Sett, while etcd still serves. SNAPSHOT is
a file of etcdctl snapshot save. etcd's flags, or its --config-file, follow the --.
The ETCD_ and SETT_ variables count too.

Run it on each member, as etcd's user: it reads the certificates and etcd's log,
and measures the free space. It changes nothing, and sorts the keys in TMPDIR.
The exit code is 1 if something would stop the move.`,
		Example: `  sett precheck etcd.db -- --name one --data-dir /var/lib/etcd
  sett precheck etcd.db --env-file /etc/etcd.env
  sett precheck etcd.db --manifest /etc/kubernetes/manifests/etcd.yaml`,
		Args: cobra.ArbitraryArgs,
	}
	var envFile, manifest string
	cmd.Flags().Var((*nonEmpty)(&envFile), "env-file", "read etcd's variables from this environment file")
	cmd.Flags().Var((*nonEmpty)(&manifest), "manifest", "read etcd's flags and variables from this manifest of a pod")
	out := a.outputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if dash := cmd.ArgsLenAtDash(); dash != 1 && (dash >= 0 || len(args) != 1) {
			return usagef("want one file of etcdctl snapshot save, and then -- and etcd's flags")
		}
		start := etcdflags.Invocation{Args: args[1:], Environ: a.environ}
		if len(args) > 1 && !strings.HasPrefix(args[1], "-") && filepath.Base(args[1]) == "etcd" { // a whole command line
			start.Args = args[2:]
		}
		var err error
		if envFile != "" {
			err = start.ReadEnvFile(envFile)
		}
		if manifest != "" && err == nil {
			err = start.ReadManifest(manifest)
		}
		if err != nil {
			return asUsage(err)
		}
		report := standin.Precheck(cmd.Context(), args[0], start)
		if err := out.printPrecheck(report); err != nil || len(report.Stops) == 0 {
			return err
		}
		return errors.New("the move would stop; fix the causes above, and check again")
	}
	return cmd
}

func (c *printer) printPrecheck(r *takeover.Findings) error {
	var lines []string
	add := func(format string, args ...any) { lines = append(lines, c.fit(fmt.Sprintf(format, args...))) }
	if r.NeededBytes > 0 {
		add("data: revision %d, keys %d, leases %d, users %d", r.Revision, r.Keys, r.Leases, r.Users)
		add("disk: each member needs about %d MiB besides etcd's files", r.NeededBytes>>20)
	}
	if r.FreeBytes > 0 {
		add("disk: this member has %d MiB free", r.FreeBytes>>20)
	}
	for _, text := range r.Changes {
		add("changes: %s", text)
	}
	for _, text := range r.Stops {
		add("stops: %s", text)
	}
	if len(r.Stops) == 0 {
		add("found nothing that stops the move of this member")
	}
	return c.printDone(r, "%s", strings.Join(lines, "\n"))
}
