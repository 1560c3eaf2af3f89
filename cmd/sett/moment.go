package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/cli/backups"
	"github.com/settkv/sett/internal/transfer/sett/archive"
)

const targetHelp = `A TARGET is the backup-target of a cluster: a directory or s3://BUCKET/PREFIX. The command
finds the files of the newest saved change there, or those of --at or --revision.`

// sourceFlags are the flags of a command that reads a chain of files, or a moment at a backup target.
type sourceFlags struct {
	*secretFlags
	app         *app
	at, cluster string
	revision    string
	into        *client.Client // of the cluster that is restored; may be nil
	rescue      bool           // as in backups.Moment
}

func (a *app) addSourceFlags(cmd *cobra.Command) *sourceFlags {
	s := &sourceFlags{secretFlags: addSecretFlags(cmd), app: a}
	cmd.Flags().Var((*nonEmpty)(&s.at), "at", "with a TARGET: take the data as it was at this time, "+timeExamples)
	cmd.Flags().Var((*nonEmpty)(&s.revision), "revision", "with a TARGET: take the data as it was at this revision")
	cmd.Flags().Var((*nonEmpty)(&s.cluster), "from-cluster", "with a TARGET that several clusters have used: the beginning of one's id")
	return s
}

// moment parses the flags. A duration counts back from this machine's clock, because the cluster may be lost.
func (s *sourceFlags) moment() (m backups.Moment, err error) {
	m = backups.Moment{Cluster: s.cluster, Into: s.into, Rescue: s.rescue}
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

// chain returns the chain that the arguments name. For a target it says on standard error what it has found.
func (s *sourceFlags) chain(args []string) (c *backups.Chain, err error) {
	m, err := s.moment()
	if err != nil {
		return nil, err
	}
	secret, err := s.secretFor(args)
	if err == nil && len(args) == 1 {
		c, err = backups.FindMoment(s.cmd.Context(), args[0], m, secret)
	}
	switch {
	case errors.Is(err, archive.ErrFuture):
		return nil, usagef("--at %w", err)
	case err != nil:
		return nil, err
	case c == nil && s.at+s.revision+s.cluster != "":
		return nil, usagef("--at, --revision and --from-cluster need one TARGET, "+
			"but %s is no directory or bucket with scheduled backups", input.Printable(args[0]))
	case c == nil:
		s.app.warnOf(backups.ChangesBeside(s.cmd.Context(), args[len(args)-1], secret))
		return s.files(args, secret)
	}
	p := c.Plan
	fmt.Fprintf(s.app.err, "sett: %s is revision %d: %s and %d files of changes\n",
		shownMoment(p.ShownEnd()), p.End.Revision, input.Printable(p.Full.Name()), p.Journals())
	if p.End.Time.Before(p.At) {
		fmt.Fprintln(s.app.err, "sett: the target has no later change up to the time of --at")
	}
	s.app.warnOf(c.Warning)
	return c, nil
}

// chainFor is like chain, but also compares a target with the cluster that is to be restored.
func (s *sourceFlags) chainFor(conn *connection, args []string) (c *backups.Chain, err error) {
	s.into, err = conn.dial()
	if err != nil {
		return nil, err
	}
	defer s.into.Close()
	return s.chain(args)
}

func shownMoment(p archive.Point) string { return p.Time.Local().Format(archive.TimeFormat) }

// printSpans says on standard error which moments can be restored, because scripts read the list of files.
func (a *app) printSpans(spans []archive.Span) {
	for i, s := range spans {
		if i == 0 || spans[i-1].Cluster != s.Cluster {
			fmt.Fprintf(a.err, "sett: the cluster %s can be restored to any moment\n", input.Printable(s.Cluster))
		} else {
			fmt.Fprintln(a.err, "  and after a gap")
		}
		fmt.Fprintf(a.err, "  from %s to %s (revisions %d to %d)\n", shownMoment(s.From), shownMoment(s.To), s.From.Revision, s.To.Revision)
	}
}
