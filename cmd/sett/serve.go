package main

import (
	"errors"
	"log/slog"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/cmd/sett/daemon"
	"github.com/settkv/sett/cmd/sett/standin/datadir"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/node"
)

func (a *app) serveCommand() *cobra.Command {
	var show bool
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Run one node of a cluster",
		Long: `Run one node of a cluster. For three hosts with TLS and tokens:

  sett secret new --file secret                   # copy it to each host
  sett serve --secure --cluster-secret-file secret --join host1,host2,host3
  sett init host1 --cluster-secret-file secret    # once, when all three run

Every setting is also an environment variable (--raft-addr is SETT_RAFT_ADDR)
and a key of the YAML file of --config, in that order of precedence.

At SIGTERM or SIGINT the node finishes its requests, transfers leadership and
stops. A second signal ends it at once. SIGHUP reopens the audit log and reads
the TLS files again.`,
		Args: cobra.NoArgs,
	}
	config.AddFlags(cmd.Flags())
	cmd.Flags().BoolVar(&show, "print-config", false, "print each setting with its value and source, and exit")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		daemon.CatchHangups()
		loaded, err := config.Load(config.Sources{Flags: cmd.Flags(), Environ: a.environ})
		if err != nil {
			return asUsage(err)
		}
		loaded.Config.DataDir = datadir.ForCommand(loaded.Config.DataDir)
		loaded.KeepID(node.StoredID(loaded.Config.DataDir))
		if show {
			daemon.LimitMemory(cmd.Context(), slog.New(slog.DiscardHandler))
			node.FitDefaults(loaded)
			return loaded.Print(a.out)
		}
		return wholeCause(a.process().Serve(cmd.Context(), loaded))
	}
	return cmd
}

// wholeCause returns err as a plain error, so that cli.Line prints its internal cause too. The operator of a node
// needs the cause, for example the log entry that could not be applied. The exit code is then always 1.
func wholeCause(err error) error {
	if err == nil {
		return nil
	}
	return errors.New(err.Error())
}

func (a *app) process() daemon.Process {
	return daemon.Process{
		Version: buildVersion(), Stdout: a.out, Stderr: a.err, Terminal: isTerminal(a.err),
		NotifySocket: a.getenv("NOTIFY_SOCKET"),
	}
}

// commandLine returns the arguments for run. A program that is called etcd is the command sett etcd.
func commandLine(args []string) []string {
	if strings.TrimSuffix(filepath.Base(args[0]), ".exe") == "etcd" {
		return append([]string{"etcd"}, args[1:]...)
	}
	return args[1:]
}
