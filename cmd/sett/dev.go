package main

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/cmd/sett/contexts"
	"github.com/settkv/sett/cmd/sett/daemon"
	"github.com/settkv/sett/cmd/sett/dev"
)

func (a *app) devCommand() *cobra.Command {
	o := dev.Options{Nodes: 3}
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a local cluster for development",
		Long: `Run a whole cluster on this machine, to try things out: real server processes on
loopback, with consecutive HTTP ports. etcd's API is on 2379 and up, if those ports
are free. Ctrl-C or closing the terminal stops all of them.

The data is in a temporary directory that is removed at the end. With --data-dir it
stays, and the same command brings the cluster back with it.

While it runs beside a current context, a command must name its cluster with --context
or --endpoints.`,
		Args: cobra.NoArgs,
	}
	cmd.Flags().Var(between(&o.Nodes, 1, dev.MaxNodes), "nodes", "number of nodes")
	cmd.Flags().Var((*nonEmpty)(&o.Dir), "data-dir", "directory for data and logs, kept at exit (default a temporary one)")
	cmd.Flags().IntVar(&o.HTTPBase, "http-base", 8080, "HTTP port of the first node; 0 picks free ports")
	cmd.Flags().IntVar(&o.EtcdBase, "etcd-base", 2379, "port of etcd's API on the first node; 0 picks free ports, and is the default with --http-base 0")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		daemon.CatchHangups()
		if o.HTTPBase == 0 && !cmd.Flags().Changed("etcd-base") {
			o.EtcdBase = 0
		}
		for flag, port := range map[string]int{"--http-base": o.HTTPBase, "--etcd-base": o.EtcdBase} {
			if port < 0 || port+o.Nodes > 1<<16 {
				return usagef("bad value %d for %s: want 0, or the first of %d consecutive ports up to 65535", port, flag, o.Nodes)
			}
		}
		o.NodesGiven = cmd.Flags().Changed("nodes")
		program, err := os.Executable()
		if err != nil {
			return fmt.Errorf("find this program: %w", err)
		}
		o.Program, o.Environ, o.Out = program, a.environ, a.out
		var endpoints []string
		for i := 0; i < o.Nodes && o.HTTPBase != 0; i++ {
			port := o.HTTPBase + i
			endpoints = append(endpoints, fmt.Sprint("127.0.0.1:", port), fmt.Sprint("localhost:", port))
		}
		if end, err := contexts.MarkDev(contexts.Path(a.getenv), endpoints); err == nil {
			defer end()
		} else if f, unread := contexts.Read(contexts.Path(a.getenv)); unread == nil && f.Current != "" {
			return fmt.Errorf("other commands would go to the current context, and not notice sett dev: %w", err)
		}
		ctx, cancel := daemon.WhileTerminal(cmd.Context())
		defer cancel()
		return dev.Run(ctx, o)
	}
	return cmd
}
