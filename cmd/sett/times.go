package main

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // the image has no files of time zones

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// clusterTime parses a time. Without a zone it is local. A duration counts back from the cluster's clock, because that of this
// machine may differ.
func clusterTime(ctx context.Context, cl *client.Client, text string) (input.Period, error) {
	now, err := cl.Now(ctx)
	if err != nil {
		return input.Period{}, err
	}
	return localPeriod(text, now)
}

// localPeriod parses a time in this machine's zone. Go takes a zone that it doesn't know for UTC, so a time that
// depends on it is an error.
func localPeriod(text string, now time.Time) (input.Period, error) {
	t, err := input.TimePeriod(text, now.Local())
	elsewhere, _ := input.Time(text, now.In(time.FixedZone("", 1)))
	zone := os.Getenv("TZ")
	if err == nil && !t.First.Equal(elsewhere) && time.Local.String() == "UTC" && !namesUTC.MatchString(zone) {
		return t, usagef("the time zone TZ=%s is unknown here; use a name such as Europe/Berlin, or add the offset, as in 14:05+01:00", shownName(zone))
	}
	return t, err
}

var namesUTC = regexp.MustCompile(`^:?((Etc/)?(UTC|GMT)0?|/etc/localtime)?$`)

// connectionOf returns the connection of a client command.
func (a *app) connectionOf(cmd *cobra.Command) *connection {
	return a.connections[slices.IndexFunc(a.connections, func(c *connection) bool { return c.cmd == cmd })]
}

// timeFlag adds a flag to a client command, which sets t before cmd runs.
func (a *app) timeFlag(cmd *cobra.Command, t *time.Time, name, usage string) {
	a.periodFlag(cmd, name, usage, func(p input.Period) { *t = p.First })
}

// spanFlags adds --since and --until, which set the times of q before cmd runs.
func (a *app) spanFlags(cmd *cobra.Command, q *kv.Selection) {
	a.timeFlag(cmd, &q.Since, "since", "only changes from this time on, "+timeExamples)
	const usage = "only changes up to this time, its whole second included; the time of --since selects that day or minute"
	a.periodFlag(cmd, "until", usage, func(p input.Period) { q.Until = p.Until(q.Since) })
}

// periodFlag adds a flag with a time to a client command. If it is given, set is called before cmd runs.
func (a *app) periodFlag(cmd *cobra.Command, name, usage string, set func(input.Period)) {
	text := cmd.Flags().String(name, "", usage)
	prepare(cmd, func([]string) error {
		if !cmd.Flags().Changed(name) {
			return nil
		}
		if _, err := input.Time(*text, time.Now()); err != nil {
			return usagef("bad value %q for --%s: %w", *text, name, err)
		}
		conn := a.connectionOf(cmd)
		cl, err := conn.dial()
		if err != nil {
			return err
		}
		defer cl.Close()
		return conn.prepareWith(cl, func(ctx context.Context, cl *client.Client) error {
			ctx, cancel := context.WithTimeout(ctx, conn.limit)
			defer cancel()
			p, err := clusterTime(ctx, cl, *text)
			set(p)
			return err
		})
	})
}

const timeExamples = "such as 10m (ago), 14:05 or '2030-03-01 14:05'"

// atFlag adds --at to a client command. Before the command runs, it sets o.Revision to the revision of that time.
func (a *app) atFlag(cmd *cobra.Command, o *kv.ReadOptions) {
	var at time.Time
	a.timeFlag(cmd, &at, "at", "read the data as it was at this time, "+timeExamples)
	prepare(cmd, func([]string) error {
		switch {
		case at.IsZero():
			return nil
		case o.Revision != 0:
			return usagef("--at can't be combined with --revision")
		}
		return a.connectionOf(cmd).do(func(ctx context.Context, cl *client.Client) (err error) {
			if o.Revision, err = cl.RevisionAt(ctx, at, *o); err == nil {
				fmt.Fprintf(a.err, "sett: %s is revision %d\n", at.Format(time.DateTime+" MST"), o.Revision)
			}
			return err
		})
	})
}

// revisionOrTime returns the revision that an argument names by its number, or by a time.
func revisionOrTime(ctx context.Context, cl *client.Client, text string) (kv.Revision, error) {
	if _, err := input.Time(text, time.Now()); err != nil {
		if strings.Contains(text, ":") {
			return 0, usagef("bad value %q for the time: %w", text, err)
		}
		rev, err := revision(text)
		if err != nil {
			return 0, usagef("bad value %q for REV: want a revision, such as 12", text)
		}
		return rev, nil
	}
	at, err := clusterTime(ctx, cl, text)
	if err != nil {
		return 0, err
	}
	return cl.RevisionAt(ctx, at.First, kv.ReadOptions{})
}

// shownTime formats the time of a revision in the local zone. A tilde marks an approximate one.
func shownTime(a *kv.Attribution) string {
	switch {
	case a == nil || a.Time.IsZero():
		return ""
	case a.Approximate:
		return "~" + input.FormatTime(a.Time.Local())
	}
	return input.FormatTime(a.Time.Local())
}

// shownAuthor names the author and the cause of a revision.
func shownAuthor(a *kv.Attribution) string {
	switch {
	case a == nil:
		return ""
	case a.Cause == kv.CauseRequest:
		return shownName(a.Author)
	}
	return strings.TrimSpace(shownName(a.Author) + " (" + a.Cause.String() + ")")
}

// shownName returns a key or a name as it is, or quoted if a terminal or a reader could misread it.
func shownName(name string) string {
	if quoted := strconv.Quote(name); len(quoted) != len(name)+2 || strings.Contains(name, " ") {
		return quoted
	}
	return name
}
