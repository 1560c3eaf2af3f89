package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/snapshot/archive"
	"github.com/settkv/sett/snapshot/restore/source"
	"github.com/settkv/sett/snapshot/target"
)

// savedChanges is sett changes for a backup target. It needs no cluster.
type savedChanges struct {
	*secretFlags
	app              *app
	address, cluster string // address is empty if the command reads the cluster
}

// savedChangesFlags lets cmd take a TARGET. Call it right after selectionFlags: a target skips earlier prepare steps.
func (a *app) savedChangesFlags(cmd *cobra.Command, q *kv.Selection) *savedChanges {
	s := &savedChanges{secretFlags: addSecretFlags(cmd), app: a}
	cmd.Flags().Var((*nonEmpty)(&s.cluster), "from-cluster",
		"with a TARGET that several clusters have used: the beginning of one's id")
	forCluster := cmd.PreRunE
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		i := slices.IndexFunc(args, namesTarget)
		switch {
		case i >= 0:
			s.address = args[i]
			return s.parseSelection(q, slices.Concat(args[:i], args[i+1:]))
		case len(args) > 1:
			return usagef("neither %q nor %q is a directory or a bucket; give several revisions as FIRST..LAST",
				args[0], args[1])
		case s.cluster != "" || s.keyFile != "" || s.passFile != "":
			return usagef("--from-cluster, --key-file and --pass-file need a TARGET: an existing directory or a bucket")
		}
		if len(args) == 1 && !namesRevisions(args[0]) {
			return usagef("%q is no revision, such as 12 or 12..15, and no directory or bucket; "+
				"give keys with --prefix, and a time with --since", args[0])
		}
		return forCluster(cmd, args)
	}
	return s
}

func namesRevisions(arg string) bool {
	_, _, err := parseRevisions(arg)
	return err == nil
}

func namesTarget(arg string) bool {
	return !namesRevisions(arg) && (target.Remote(arg) || input.Stat(arg) != nil)
}

// parseSelection sets q. A duration counts back from this machine's clock, because the cluster may be lost.
func (s *savedChanges) parseSelection(q *kv.Selection, args []string) error {
	since, badSince := s.period("since")
	until, badUntil := s.period("until")
	if err := cmp.Or(badSince, badUntil); err != nil {
		return err
	}
	q.Since, q.Until = since.First, until.Until(since.First)
	return s.app.completeSelection(q, args)
}

// period parses a flag with a time. The result is zero if the flag is not given.
func (s *savedChanges) period(name string) (input.Period, error) {
	flag := s.cmd.Flags().Lookup(name)
	if !flag.Changed {
		return input.Period{}, nil
	}
	p, err := localPeriod(flag.Value.String(), time.Now())
	if err != nil {
		return p, usagef("bad value %q for --%s: %w", flag.Value, name, err)
	}
	return p, nil
}

// list prints the changes that q selects. q.Limit bounds all of them; 0 means no limit.
func (s *savedChanges) list(conn *connection, q kv.ChangesQuery) error {
	if err := (&kv.ChangesQuery{Kinds: q.Kinds, Limit: 1}).Check(); err != nil {
		return err
	}
	secret, err := s.secret()
	if err != nil {
		return err
	}
	history, err := source.OpenHistory(s.cmd.Context(), s.address, s.cluster, secret)
	if err != nil {
		return err
	}
	listed := 0
	err = history.Changes(s.cmd.Context(), q, func(page []kv.RevisionSummary) error {
		listed += len(page)
		return conn.printSummaries(page, listed == len(page), q.Keys > 1)
	})
	if errors.Is(err, archive.ErrFuture) {
		return usagef("--since %w", err)
	}
	if err != nil {
		return err
	}
	s.printReach(history.Runs())
	if listed == 0 {
		return s.app.noChange(q.Selection)
	}
	return nil
}

// printReach says on standard error which changes the target has.
func (s *savedChanges) printReach(runs []archive.Run) {
	if len(runs) == 0 {
		fmt.Fprintln(s.app.err, "sett: the target has only full backups, and no single changes")
		return
	}
	end := runs[len(runs)-1].End
	fmt.Fprintf(s.app.err, "sett: the target has the changes after revision %d, up to revision %d of %s\n",
		runs[0].After, end.Revision, shownMoment(end))
}
