package main

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/cmd/sett/daemon"
	"github.com/settkv/sett/cmd/sett/standin/takeover"
	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/snapshot/jsonfile"
	"github.com/settkv/sett/snapshot/restore"
	"github.com/settkv/sett/snapshot/restore/source"
)

const targetHelp = `A TARGET is the backup-target of a cluster: a directory or s3://BUCKET/PREFIX. The command
finds the files of the newest saved change there, or those of --at or --revision.`

const formatsHelp = `The data may also be JSON, a backup or a directory of Badger, or a snapshot of etcd, as for
sett import. A directory of sett snapshot rolling stands for its newest backup.`

// sourceFlags are the flags of a command that reads data.
type sourceFlags struct {
	*secretFlags
	at, cluster string
	revision    kv.Revision
	format      jsonfile.Format
	badger      source.BadgerConfig
	report      *reporter
}

func (a *app) addSourceFlags(cmd *cobra.Command) *sourceFlags {
	s := &sourceFlags{secretFlags: addSecretFlags(cmd), report: &reporter{app: a}}
	cmd.Flags().Var((*nonEmpty)(&s.at), "at", "with a TARGET: take the data as it was at this time, "+timeExamples)
	cmd.Flags().Var(parsed(&s.revision, "", revision), "revision",
		"with a TARGET: take the data as it was at this revision")
	cmd.Flags().Var((*nonEmpty)(&s.cluster), "from-cluster", "with a TARGET that several clusters have used: the beginning of one's id")
	cmd.Flags().Var(parsed(&s.format, "auto", jsonfile.ParseFormat), "format",
		"auto, badger, or JSON of sett (keys and values are text), consul (values are base64) or etcd (both are base64)")
	cmd.Flags().BoolVar(&s.badger.SkipUnfit, "badger-skip-unfit", false,
		"leave out the keys of Badger that can't be kept, and name each")
	cmd.Flags().BoolVar(&s.badger.KeepEmpty, "badger-keep-empty", false,
		"take empty values of Badger's value log for empty, not for lost; for a ValueThreshold of 0")
	cmd.Flags().Var((*nonEmpty)(&s.badger.KeyFile), "badger-key-file",
		"with a directory of Badger: file with its encryption key of 16, 24 or 32 bytes: raw, hex or base64")
	cmd.Flags().Var((*nonEmpty)(&s.badger.ValueDir), "badger-value-dir",
		"with a directory of Badger: the directory of its value logs, if that is another one")
	return s
}

// moment parses the flags. A duration counts back from this machine's clock, because the cluster may be lost.
func (s *sourceFlags) moment() (m source.Moment, err error) {
	m = source.Moment{Cluster: s.cluster, Revision: s.revision}
	switch {
	case s.at != "" && s.revision != 0:
		return m, usagef("--at can't be combined with --revision")
	case s.at == "":
		return m, nil
	}
	p, err := localPeriod(s.at, time.Now())
	if err != nil {
		if rev, bad := input.Revision(s.at); bad == nil {
			err = fmt.Errorf("%w; for a revision, use --revision %d", err, rev)
		}
		return m, usagef("bad value %q for --at: %w", s.at, err)
	}
	m.At = p.First
	return m, nil
}

// open adds the flags to c, and opens the source.
func (s *sourceFlags) open(c source.Config) (_ restore.Source, release func(), err error) {
	c.Report, c.Badger, c.JSON.Format = s.report, s.badger, s.format
	switch {
	case c.JSON.Format == jsonfile.Badger:
		c.Format = format.Badger
	case c.JSON.Format != jsonfile.Auto:
		c.Format = format.JSON
	}
	c.Moment, err = s.moment()
	if err == nil {
		c.Secret, err = s.secretFor(c.Addresses)
	}
	if err != nil {
		return nil, nil, err
	}
	if c.Stdin == nil {
		c.Stdin = s.pipedInput
	}
	daemon.LimitMemory(s.cmd.Context(), slog.New(slog.DiscardHandler)) // Badger holds the indexes of all tables
	c.CheckEtcdFile = takeover.CheckDatabase
	return source.Open(s.cmd.Context(), c)
}
