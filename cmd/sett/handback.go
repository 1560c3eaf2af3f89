package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/cmd/sett/standin/takeover"
)

func (a *app) handbackCommand() *cobra.Command {
	var cfg takeover.Handback
	cmd := &cobra.Command{
		Use:   "handback --data-dir DIR",
		Short: "Give the data directory of a stopped sett etcd back to etcd",
		Long: `Write etcd's database and log into the data directory of a stopped sett etcd. Run it
on each member, and then start etcd 3.4 to 3.7 with the same flags. etcd has all
acknowledged writes, the leases, the users and the members, under a new cluster id.

The command needs free space for a copy of Sett's files and two of the keys and values.
It changes none of Sett's data. If it is interrupted, run it again.`,
		Example: "  sett handback --data-dir /var/lib/etcd",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cfg.Dir == "" {
				return asUsage(errors.New("give the member's --data-dir"))
			}
			res, err := takeover.HandBack(cmd.Context(), cfg)
			if err != nil {
				return wholeCause(err)
			}
			for _, note := range res.Notes {
				fmt.Fprintf(a.err, "sett: %s\n", note)
			}
			return a.printf("%s.\nStart etcd with the member's flags.\n", res.Summary)
		},
	}
	flags := cmd.Flags()
	flags.Var((*nonEmpty)(&cfg.Dir), "data-dir", "the member's data directory")
	flags.Var((*nonEmpty)(&cfg.WALDir), "wal-dir", "the directory for etcd's log (default that of the last start)")
	flags.Var((*nonEmpty)(&cfg.KeyFile), "encryption-key-file", "the key of Sett's data (default that of the last start)")
	flags.BoolVar(&cfg.Force, "force", false, "hand back encrypted data, or a cluster with tokens that etcd can't hold")
	return cmd
}
