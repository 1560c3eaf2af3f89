package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/wire"
)

func (a *app) queueStatusCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "status NAME", Aliases: []string{"show"}, Args: cobra.ExactArgs(1),
		Short: "Count the jobs of a queue, and show the taken and the dead ones",
	}
	limit := cmd.Flags().Int("limit", 100, "show this many taken jobs and as many dead ones, 1000 at most")
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		s, err := cl.Queue(args[0]).Status(ctx, *limit)
		if err != nil {
			return err
		}
		err = conn.printResult(wire.NewQueueStatus(s), fmt.Sprintf("%d\t%d\t%d", s.Waiting, s.Taken, s.Dead), jobCounts(s))
		if err == nil && conn.output != outputJSON && len(s.Holders) > 0 {
			err = conn.printHolders(s.Holders)
		}
		// Programs read every further line of the raw output as a holder.
		if err == nil && conn.output != outputJSON && conn.output != outputRaw && len(s.DeadJobs) > 0 {
			err = conn.printDeadJobs(s.DeadJobs)
		}
		return err
	})
}

func jobCounts(s kv.QueueStatus) string {
	text := fmt.Sprintf("%d waiting, %d taken, %d dead", s.Waiting, s.Taken, s.Dead)
	if s.Delayed > 0 {
		text += fmt.Sprintf(", %d delayed", s.Delayed)
	}
	if s.OldestAge >= time.Minute {
		text += "; the oldest has waited for " + oldestAge(s)
	}
	return text
}

func oldestAge(s kv.QueueStatus) string {
	if s.Waiting == 0 {
		return ""
	}
	return kv.FormatDuration(s.OldestAge.Truncate(time.Second))
}

func (c *connection) printHolders(holders []kv.JobHolder) error {
	rows := [][]string{{"ID", "FENCE", "ATTEMPT", "WORKER", "UNTIL"}}
	for _, h := range holders {
		end := input.FormatTime(h.ExpiresAt.Local())
		if h.Lease != 0 {
			end = "the end of lease " + h.Lease.String()
		}
		rows = append(rows, []string{shownName(h.ID), fmt.Sprint(h.Fence), fmt.Sprint(h.Attempt), shownName(h.Worker), end})
	}
	return c.printTable(nil, rows)
}

func (c *connection) printDeadJobs(jobs []kv.DeadJob) error {
	rows := [][]string{{"DEAD JOB", "REASON"}}
	for _, j := range jobs {
		reason := "no attempts left, or given up without a reason"
		if j.Reason != "" {
			reason = strconv.Quote(j.Reason)
		}
		rows = append(rows, []string{shownName(j.ID), reason})
	}
	return c.printTable(nil, rows)
}

func (a *app) queueListCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "list [PREFIX]", Aliases: []string{"ls"}, Args: cobra.MaximumNArgs(1),
		Short: "List the queues that have jobs",
		Long: `List the queues that have jobs, dead ones included, and that you may read. OLDEST is the
time since the first waiting job was added or became due. The exit code is 3 if PREFIX
matches none.`,
	}
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		q := kv.QueuesQuery{Prefix: cmp.Or(args...), Limit: kv.MaxQueuesLimit}
		all := kv.QueueList{More: true}
		for all.More {
			page, err := cl.Queues(ctx, q)
			if err != nil {
				return err
			}
			all.Queues, all.More = append(all.Queues, page.Queues...), page.More && len(page.Queues) > 0
			if all.More {
				q.After = page.Queues[len(page.Queues)-1].Name
			}
		}
		if len(all.Queues) == 0 && q.Prefix != "" {
			return kv.Errorf(kv.CodeNotFound, "no queue with jobs has the prefix %q", q.Prefix)
		}
		rows := [][]string{{"NAME", "WAITING", "DELAYED", "TAKEN", "DEAD", "OLDEST"}}
		for _, s := range all.Queues {
			rows = append(rows, []string{
				shownName(s.Name), fmt.Sprint(s.Waiting), fmt.Sprint(s.Delayed), fmt.Sprint(s.Taken), fmt.Sprint(s.Dead),
				oldestAge(s),
			})
		}
		return conn.printTable(wire.NewQueueList(all), rows)
	})
}
