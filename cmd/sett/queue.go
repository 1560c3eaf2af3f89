package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

func (a *app) queueCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "queue",
		Short: "Add, take and finish the jobs of a work queue",
		Example: `  sett queue add mail ada@example.com
  sett queue take mail --ttl 1m | {
    read -r id fence attempt && ./send.sh && sett queue finish mail "$id" "$fence"
  }`,
	}
	finish := func(ctx context.Context, q client.Queue, job kv.Job) error { return q.Finish(ctx, job) }
	release := func(ctx context.Context, q client.Queue, job kv.Job) error { return q.Release(ctx, job) }
	cmd.AddCommand(a.queueAddCommand(), a.queueTakeCommand(),
		a.heldJobCommand("finish", "finished", "Delete a job that is done", finish),
		a.heldJobCommand("release", "released", "Return a job to its queue at once", release),
		a.queueExtendCommand(), a.queueRetryCommand(), a.queueStatusCommand())
	return cmd
}

func (a *app) queueAddCommand() *cobra.Command {
	var o client.OnceOptions
	cmd := &cobra.Command{
		Use: "add NAME [VALUE]", Short: "Add a job, and print its id", Args: cobra.RangeArgs(1, 2),
		Long: "Add a job to the end of a queue, and print its id.\n\n" + valueHelp,
	}
	onceFlag(cmd, &o.IdempotencyKey)
	value := a.valueFlag(cmd)
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		id, err := cl.Queue(args[0]).Add(ctx, *value, o)
		if err != nil {
			return err
		}
		return conn.printResult(wire.NewJobName(kv.Job{Queue: args[0], ID: id}), id, id)
	})
}

const jobTTLUsage = "return the job to its queue after this time (default 30s)"

func (a *app) queueTakeCommand() *cobra.Command {
	var o client.TakeOptions
	var lease, wait string
	cmd := &cobra.Command{
		Use: "take NAME", Short: "Wait for the oldest free job, and take it", Args: cobra.ExactArgs(1),
		Long: `Wait for the oldest free job, and take it. The first line of the output has its id, its
fence and the number of the attempt. The rest is its value. The exit code is 3 if there
is no job within --wait.`,
	}
	ttlFlag(cmd, &o.TTL, jobTTLUsage)
	fs := cmd.Flags()
	fs.Var((*nonEmpty)(&lease), "lease", "return the job when the lease with this id ends, instead of after --ttl")
	fs.StringVar(&wait, "wait", "", "how long to wait; 0 only tries (default --timeout if that is given, else forever)")
	fs.IntVar(&o.Attempts, "attempts", 0, "set aside the jobs that were taken so many times (default no limit)")
	fs.StringVar(&o.Worker, "worker", "", "name of this worker in sett queue status (default its address)")
	return a.streamCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) (err error) {
		o.Wait, err = (&holder{connection: conn, wait: wait}).patience()
		if o.Wait < 0 {
			o.Wait = kv.MaxTTL
		}
		if err == nil && lease != "" {
			o.Lease, err = kv.ParseLeaseID(lease)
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
		return a.writeVerbatim(fmt.Appendf(nil, "%s %d %d\n%s", shownName(job.ID), job.Fence, job.Attempt, job.Value))
	})
}

// jobAction does something to a job that the caller has taken.
type jobAction func(context.Context, client.Queue, kv.Job) error

func (a *app) heldJobCommand(verb, done, short string, run jobAction) *cobra.Command {
	cmd := &cobra.Command{
		Use: verb + " NAME ID FENCE", Short: short + " (exit code 4 if it was lost)", Args: cobra.ExactArgs(3),
	}
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		fence, err := input.Revision(args[2])
		if err != nil || fence == 0 {
			return usagef("bad value %q for FENCE: give the second word that sett queue take has printed", args[2])
		}
		switch err := run(ctx, cl.Queue(args[0]), kv.Job{ID: args[1], Fence: kv.Revision(fence)}); {
		case errors.Is(err, client.ErrNotHeld):
			return &codedError{exitPrecondition, err}
		case err != nil:
			return err
		}
		return conn.printJobDone(done, args)
	})
}

// printJobDone prints what became of the job that the arguments NAME and ID name.
func (c *connection) printJobDone(done string, args []string) error {
	return c.printDone(wire.NewJobName(kv.Job{Queue: args[0], ID: args[1]}), "%s job %s", done, shownName(args[1]))
}

func (a *app) queueExtendCommand() *cobra.Command {
	var ttl time.Duration
	extend := func(ctx context.Context, q client.Queue, job kv.Job) error { return q.Extend(ctx, job, ttl) }
	cmd := a.heldJobCommand("extend", "extended", "Keep a job for longer", extend)
	ttlFlag(cmd, &ttl, jobTTLUsage)
	return cmd
}

func (a *app) queueRetryCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "retry NAME ID", Short: "Return a job that was set aside to its queue", Args: cobra.ExactArgs(2),
		Long: "Return a job that was set aside to its queue. sett ls NAME/_dead/ lists such jobs.",
	}
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		if err := cl.Queue(args[0]).Retry(ctx, args[1]); err != nil {
			return err
		}
		return conn.printJobDone("returned", args)
	})
}

func (a *app) queueStatusCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "status NAME", Aliases: []string{"show"}, Args: cobra.ExactArgs(1),
		Short: "Count the jobs of a queue, and show who has which",
	}
	limit := cmd.Flags().Int("limit", 100, "show this many taken jobs, 1000 at most")
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		s, err := cl.Queue(args[0]).Status(ctx, *limit)
		if err != nil {
			return err
		}
		err = conn.printResult(wire.NewQueueStatus(s), fmt.Sprintf("%d\t%d\t%d", s.Waiting, s.Taken, s.Dead),
			fmt.Sprintf("%d waiting, %d taken, %d dead", s.Waiting, s.Taken, s.Dead))
		if err != nil || conn.output == outputJSON || len(s.Holders) == 0 {
			return err
		}
		rows := [][]string{{"ID", "FENCE", "ATTEMPT", "WORKER", "UNTIL"}}
		for _, h := range s.Holders {
			end := input.FormatTime(h.ExpiresAt.Local())
			if h.Lease != 0 {
				end = "the end of lease " + h.Lease.String()
			}
			rows = append(rows, []string{shownName(h.ID), fmt.Sprint(h.Fence), fmt.Sprint(h.Attempt), shownName(h.Worker), end})
		}
		return conn.printTable(nil, rows)
	})
}
