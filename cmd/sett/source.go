package main

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/cli/daemon"
	"github.com/settkv/sett/internal/standin/takeover"
	"github.com/settkv/sett/internal/transfer"
	"github.com/settkv/sett/internal/transfer/format"
	"github.com/settkv/sett/internal/transfer/json/dump"
	settbackup "github.com/settkv/sett/internal/transfer/sett"
	"github.com/settkv/sett/internal/transfer/source"
)

const targetHelp = `A TARGET is the backup-target of a cluster: a directory or s3://BUCKET/PREFIX. The command
finds the files of the newest saved change there, or those of --at or --revision.`

const formatsHelp = `The data may also be JSON, a backup or a directory of Badger, or a snapshot of etcd, as for
sett import. A directory of sett snapshot rolling stands for its newest backup.`

// sourceFlags are the flags of a command that reads data.
type sourceFlags struct {
	*secretFlags
	app         *app
	at, cluster string
	revision    string
	format      string
	badger      source.BadgerConfig
	report      *reporter
}

func (a *app) addSourceFlags(cmd *cobra.Command) *sourceFlags {
	s := &sourceFlags{secretFlags: addSecretFlags(cmd), app: a, report: &reporter{app: a}}
	cmd.Flags().Var((*nonEmpty)(&s.at), "at", "with a TARGET: take the data as it was at this time, "+timeExamples)
	cmd.Flags().Var((*nonEmpty)(&s.revision), "revision", "with a TARGET: take the data as it was at this revision")
	cmd.Flags().Var((*nonEmpty)(&s.cluster), "from-cluster", "with a TARGET that several clusters have used: the beginning of one's id")
	cmd.Flags().StringVar(&s.format, "format", "auto",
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
func (s *sourceFlags) moment() (m settbackup.Moment, err error) {
	m = settbackup.Moment{Cluster: s.cluster}
	switch {
	case s.at != "" && s.revision != "":
		return m, usagef("--at can't be combined with --revision")
	case s.revision != "":
		m.Revision, err = parseRevision("--revision", s.revision)
		return m, err
	case s.at == "":
		return m, nil
	}
	if m.At, err = localTime(s.at, time.Now()); err != nil {
		if rev, bad := input.Revision(s.at); bad == nil {
			err = fmt.Errorf("%w; for a revision, use --revision %d", err, rev)
		}
		return m, usagef("bad value %q for --at: %w", s.at, err)
	}
	return m, nil
}

// open adds the flags to c, and opens the source.
func (s *sourceFlags) open(c source.Config) (_ transfer.Source, release func(), err error) {
	c.Report, c.Badger = s.report, s.badger
	c.JSON.Format, err = dump.ParseFormat(s.format)
	switch {
	case err != nil:
		return nil, nil, usagef("bad value %q for --format: %w", s.format, err)
	case c.JSON.Format == dump.Badger:
		c.Format = format.Badger
	case c.JSON.Format != dump.Auto:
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
