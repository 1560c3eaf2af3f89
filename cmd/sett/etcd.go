package main

import (
	"errors"
	"flag"
	"runtime"

	"github.com/spf13/cobra"
	etcdversion "go.etcd.io/etcd/api/v3/version"

	"github.com/settkv/sett/cmd/sett/daemon"
	"github.com/settkv/sett/cmd/sett/standin"
	"github.com/settkv/sett/cmd/sett/standin/etcdflags"
)

func (a *app) etcdCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "etcd [FLAG...]",
		Short: "Run one node in the place of etcd, with etcd's flags",
		Long: `Run one node with the flags, the ETCD_ variables or the --config-file of etcd 3.4
to 3.7. This program does the same when it is called etcd, so that start scripts
keep working.

The client URLs serve etcd's API and Sett's own. The peer URL carries all traffic
between nodes. Flags without a meaning here are logged. A flag that asks for a
protection that Sett does not give is an error. SETT_ variables set the rest.`,
		Example:            "  sett etcd --name one --data-dir one.sett --listen-client-urls http://127.0.0.1:2379",
		DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			daemon.CatchHangups()
			plan, err := etcdflags.Translate(args, a.environ)
			switch {
			case errors.Is(err, flag.ErrHelp):
				return cmd.Help()
			case err != nil:
				return asUsage(err)
			case plan.Version:
				return a.printf("etcd Version: %s\nSett Version: %s\nGo Version: %s\nGo OS/Arch: %s/%s\n",
					etcdversion.Version, buildVersion(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
			}
			loaded, err := standin.LoadPlan(plan, a.environ)
			if err != nil {
				return asUsage(err)
			}
			return wholeCause(standin.Serve(cmd.Context(), a.process(), plan, loaded))
		},
	}
}
