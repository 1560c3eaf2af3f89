package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/wire"
)

func (a *app) queueCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "queue",
		Short: "Add, take and finish the jobs of a work queue",
		Example: `  sett queue add mail ada@example.com
  sett queue take mail --ttl 1m | {
    read -r id fence attempt && ./send.sh && sett queue finish mail "$id" "$fence"
  }

  sett queue work mail -- ./send.sh      # the same for all jobs, with retries
  sett queue list`,
	}
	finish := func(ctx context.Context, q client.Queue, job kv.Job) error { return q.Finish(ctx, job) }
	cmd.AddCommand(a.queueAddCommand(), a.queueTakeCommand(),
		a.heldJobCommand("finish", new("finished"), "Delete a job that is done", finish),
		a.queueReleaseCommand(), a.queueWorkCommand(),
		a.queueExtendCommand(), a.queueRetryCommand(), a.queueStatusCommand(), a.queueListCommand())
	return cmd
}

func (a *app) queueAddCommand() *cobra.Command {
	var o client.JobOptions
	cmd := &cobra.Command{
		Use: "add NAME [VALUE]", Short: "Add a job, and print its id", Args: cobra.RangeArgs(1, 2),
		Long: "Add a job to the end of a queue, and print its id.\n\n" + valueHelp,
	}
	onceFlag(cmd, &o.IdempotencyKey)
	delayFlag(cmd, &o.Delay)
	keyTTLFlag(cmd, &o.TTL, "delete the job after this time, which includes the delay (default never)")
	cmd.Flags().StringVar(&o.ContentType, "content-type", "", "content type of the job")
	value := a.valueFlag(cmd)
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		id, err := cl.Queue(args[0]).AddJob(ctx, *value, o)
		if err != nil {
			return err
		}
		return conn.printResult(wire.NewJobName(kv.Job{Queue: args[0], ID: id}), id, id)
	})
}

func delayFlag(cmd *cobra.Command, delay *time.Duration) {
	cmd.Flags().Var(parsed(delay, "0s", input.Duration), "delay", "let no worker get the job before this time has passed")
}

const jobTTLUsage = "return the job to its queue after this time (default 30s)"

func (a *app) queueTakeCommand() *cobra.Command {
	var o client.TakeOptions
	var wait string
	cmd := &cobra.Command{
		Use: "take NAME", Short: "Wait for the oldest free job, and take it", Args: cobra.ExactArgs(1),
		Long: `Wait for the oldest free job, and take it. The first line of the output has its id, its
fence and the number of the attempt. The rest is its value. The exit code is 3 if there
is no job within --wait.

An id with unusual characters is printed in quotes, as one word that the other commands
accept.`,
	}
	ttlFlag(cmd, &o.TTL, jobTTLUsage)
	fs := cmd.Flags()
	fs.Var(parsed(&o.Lease, "", kv.ParseLeaseID), "lease",
		"return the job when the lease with this id ends, instead of after --ttl")
	fs.StringVar(&wait, "wait", "", "how long to wait; 0 only tries (default --timeout if that is given, else forever)")
	fs.IntVar(&o.Attempts, "attempts", 0, "set aside the jobs that were taken so many times (default no limit)")
	fs.StringVar(&o.Worker, "worker", "", "name of this worker in sett queue status (default its address)")
	return a.streamCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) (err error) {
		o.Wait, err = (&holder{connection: conn, wait: wait}).patience()
		if o.Wait < 0 {
			o.Wait = kv.MaxTTL
		}
		if err != nil {
			return err
		}
		job, err := cl.Queue(args[0]).Take(ctx, o)
		switch {
		case err != nil:
			return err
		case conn.output == outputJSON:
			return a.printf("%s\n", wire.AppendJob(nil, job, func(b []byte) []byte { return b }))
		}
		return a.writeVerbatim(fmt.Appendf(nil, "%s %d %d\n%s", jobWord(job.ID), job.Fence, job.Attempt, job.Value))
	})
}

// jobAction does something to a job that the caller has taken.
type jobAction func(context.Context, client.Queue, kv.Job) error

// heldJobCommand returns a command on a job. done has the verb for its output.
func (a *app) heldJobCommand(verb string, done *string, short string, run jobAction) *cobra.Command {
	cmd := &cobra.Command{
		Use: verb + " NAME ID FENCE", Short: short + " (exit code 4 if it was lost)", Args: cobra.ExactArgs(3),
	}
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		fence, err := input.Revision(args[2])
		if err != nil || fence == 0 {
			return usagef("bad value %q for FENCE: give the second word that sett queue take has printed", args[2])
		}
		id, err := withJobID(args[1], client.ErrNotHeld, func(id string) error {
			return run(ctx, cl.Queue(args[0]), kv.Job{ID: id, Fence: kv.Revision(fence)})
		})
		switch {
		case errors.Is(err, client.ErrNotHeld):
			return &codedError{exitPrecondition, err}
		case err != nil:
			return err
		}
		return conn.printJobDone(*done, args[0], id)
	})
}

// jobWord returns an id as one word for a shell's read, which no command takes for a flag.
func jobWord(id string) string {
	if shownName(id) == id && id != "" && id[0] != '-' {
		return id
	}
	return strings.ReplaceAll(strconv.Quote(id), " ", `\x20`)
}

// withJobID calls do with word as an id. If that fails with unknown, and word may come from jobWord, it tries the id
// that word stands for. It returns the last id.
func withJobID(word string, unknown error, do func(id string) error) (string, error) {
	err := do(word)
	if id, bad := strconv.Unquote(word); errors.Is(err, unknown) && bad == nil && word[0] == '"' {
		return id, do(id)
	}
	return word, err
}

// printJobDone prints what became of a job.
func (c *connection) printJobDone(done, queue, id string) error {
	return c.printDone(wire.NewJobName(kv.Job{Queue: queue, ID: id}), "%s job %s", done, shownName(id))
}

func (a *app) queueReleaseCommand() *cobra.Command {
	var delay time.Duration
	var dead bool
	var reason string
	done := "released"
	release := func(ctx context.Context, q client.Queue, job kv.Job) error {
		if dead {
			done = "gave up"
			return q.GiveUp(ctx, job, reason)
		}
		return q.ReleaseAfter(ctx, job, delay)
	}
	cmd := a.heldJobCommand("release", &done, "Return a job to its queue, or give it up", release)
	delayFlag(cmd, &delay)
	cmd.Flags().BoolVar(&dead, "dead", false, "give the job up: set it aside until sett queue retry")
	cmd.Flags().StringVar(&reason, "reason", "", "why the job is given up; sett queue status shows it")
	prepare(cmd, func([]string) error {
		switch {
		case dead && delay != 0:
			return usagef("give --delay or --dead: a dead job waits until it is retried")
		case !dead && reason != "":
			return usagef("only a job that is given up has a reason; add --dead")
		}
		return nil
	})
	return cmd
}

func (a *app) queueExtendCommand() *cobra.Command {
	var ttl time.Duration
	extend := func(ctx context.Context, q client.Queue, job kv.Job) error { return q.Extend(ctx, job, ttl) }
	cmd := a.heldJobCommand("extend", new("extended"), "Keep a job for longer", extend)
	ttlFlag(cmd, &ttl, jobTTLUsage)
	return cmd
}

func (a *app) queueRetryCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "retry NAME [ID]", Short: "Return dead jobs to their queue", Args: cobra.RangeArgs(1, 2),
		Long: `Return a dead job to its place in the queue, or with --all every one. Its attempts count
from 1 again. sett queue status lists the dead jobs with their reasons.`,
	}
	all := cmd.Flags().Bool("all", false, "return all dead jobs (exit code 3 if there are none, 4 if some stay dead)")
	prepare(cmd, func(args []string) error {
		if *all == (len(args) == 2) {
			return usagef("give either the id of a dead job, or --all")
		}
		return nil
	})
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		q := cl.Queue(args[0])
		if *all {
			return conn.retryAll(ctx, q)
		}
		id, err := withJobID(args[1], kv.ErrNotFound, func(id string) error { return q.Retry(ctx, id) })
		if err != nil {
			return err
		}
		return conn.printJobDone("returned", args[0], id)
	})
}

func (c *connection) retryAll(ctx context.Context, q client.Queue) error {
	res, err := q.RetryAll(ctx)
	if e, ok := errors.AsType[*kv.Error](err); ok && (e.Hint == kv.HintGetResult || e.Hint == kv.HintSameKey) {
		return kv.Unknown(nil, "the cluster did not respond in time, and may have returned only some jobs; "+
			"run the command again for the rest, or allow more time with --timeout")
	}
	if err != nil {
		return err
	}
	if res.Returned+res.Skipped == 0 {
		return kv.NotApplied(kv.CodeNotFound, "the queue has no dead jobs; sett queue list shows all queues")
	}
	err = c.printResult(wire.Retried(res), res.Returned, "returned "+cli.Counted(res.Returned, "job"))
	if err != nil || res.Skipped == 0 {
		return err
	}
	return &codedError{exitPrecondition, fmt.Errorf("%s stayed dead, because the queue has other jobs with those "+
		"ids, or they have changed meanwhile; retry when the others are finished", cli.Counted(res.Skipped, "job"))}
}
