package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/signal"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/cmd/sett/supervise"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/logging"
	"github.com/settkv/sett/kv"
)

const queueWorkHelp = `Take jobs, and run COMMAND for each, with the job's value as its standard input.
The claim is extended while COMMAND runs. Exit code 0 finishes the job. Any other
releases it with a delay that doubles with each attempt. After the last attempt the
job is dead, and its reason has the exit code and the end of the standard error.

COMMAND runs without a shell, and gets these variables:

  SETT_JOB_QUEUE         the name of the queue
  SETT_JOB_ID            the id of the job; unset if it contains a NUL byte
  SETT_JOB_ID_BASE64     the id in base64
  SETT_JOB_ATTEMPT       the number of the attempt, from 1
  SETT_JOB_FENCE         a number that is higher than that of every earlier attempt
  SETT_JOB_CONTENT_TYPE  the content type of the value, if it has one

COMMAND runs in a session of its own, so it can't prompt at the terminal. If the job is
lost or its claim can't be extended, the processes of the session get SIGTERM, and SIGKILL
after an eighth of --ttl (2s at most), before the claim can expire. Except on Windows, they
are also killed if sett itself is killed or stopped, and when COMMAND exits. A process
escapes if it calls setsid; on systems other than Linux, also if it leaves the process group.

After SIGTERM, SIGINT or SIGHUP, sett takes no further job, and waits for the running
commands. A second SIGTERM or SIGINT stops them, and releases their jobs. Then sett waits
5s at most for the cluster.

If the standard error of sett fails, or blocks for 2s, text is dropped and the jobs go on.
If COMMAND fails while the standard output is a pipe without a reader, the worker stops.

The exit code is 0 after one signal, 1 if a second one has left a job unfinished, and 127
if COMMAND can't be started. An outage of the cluster does not end the worker.`

// The errors that end a worker.
var (
	errStopped    = errors.New("a second signal has stopped the command")
	errUnfinished = errors.New("a second signal has stopped the worker; its unfinished jobs return after --ttl")
	errNoReader   = errors.New("the command has failed, and the standard output is a pipe without a reader")
)

const (
	// releaseTime is the time for the last requests, after a second signal has stopped the commands.
	releaseTime = 5 * time.Second
	// echoTime is the time in which equal signals count as one. timeout signals its child, and then its group.
	echoTime = 100 * time.Millisecond
)

// queueWorker has the flags and the state of sett queue work.
type queueWorker struct {
	holder
	options    client.WorkOptions
	giveUpCode int
	program    *supervise.Command
	// stopped is set by the second signal.
	stopped atomic.Bool
	// unsettled has the fences of the jobs that may still be taken.
	unsettled sync.Map
}

func (a *app) queueWorkCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "work NAME -- COMMAND [ARG...]", Short: "Run a command for each job, and retry the jobs that fail",
		Long:    queueWorkHelp,
		Example: "  sett queue work mail -- ./send.sh\n  sett queue work mail --concurrency 8 --give-up-code 65 -- ./send.sh",
	}
	w := &queueWorker{holder: holder{connection: a.connectionFlags(cmd)}}
	fs, o := cmd.Flags(), &w.options
	o.Concurrency, o.Attempts = 1, client.DefaultWorkAttempts
	fs.Var(between(&o.Concurrency, 1, math.MaxInt), "concurrency", "number of jobs at the same time")
	fs.Var(parsed(&o.TTL, kv.FormatDuration(client.DefaultWorkTTL), positive), "ttl",
		"how long a job stays taken if sett dies")
	fs.Var(between(&o.Attempts, 0, math.MaxInt), "attempts", "give a job up after so many attempts; 0 for no limit")
	fs.Var(parsed(&o.FirstDelay, kv.FormatDuration(client.DefaultFirstDelay), positive), "delay",
		"delay after the first failure of a job")
	fs.Var(parsed(&o.MaxDelay, kv.FormatDuration(client.DefaultMaxDelay), positive), "max-delay", "longest delay")
	o.FirstDelay, o.MaxDelay = 0, 0 // so that each default adapts to the other flag
	fs.Var(between(&w.giveUpCode, 1, 255), "give-up-code",
		"exit code with which COMMAND gives its job up at once (default none)")
	config.DeclareDefault(fs, "give-up-code", "none")
	fs.StringVar(&o.Worker, "worker", "", "name of this worker in sett queue status (default its address)")
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		if err := w.parse(args); err != nil {
			return err
		}
		return w.work()
	}
	return cmd
}

// parse checks the command line, and sets w.options and w.program.
func (w *queueWorker) parse(args []string) (err error) {
	o := &w.options
	switch rest, err := w.split(args); {
	case err != nil && w.name == "":
		return usagef("queue work needs a NAME and a COMMAND: sett queue work NAME -- COMMAND")
	case err != nil:
		return err
	case len(rest) > 0 || w.command == nil:
		return usagef("put -- and a command after NAME: sett queue work NAME -- COMMAND")
	}
	o.Attempts = cmp.Or(o.Attempts, -1)
	w.program, err = w.supervised(o.TTL)
	if err != nil {
		return err
	}
	o.Margin = 2 * w.program.Grace
	return nil
}

// work runs until a signal arrives, or no retry can help.
func (w *queueWorker) work() error {
	defer w.program.Close()
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // as under nohup
		signal.Notify(signals, syscall.SIGHUP)
	}
	defer signal.Stop(signals)
	// This lasts until the last message is printed. With signal.Ignore, the commands would ignore SIGPIPE too.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	return w.stream(func(ctx context.Context, cl *client.Client) error {
		w.app.err, w.program.Stderr = lossy(w.app.err), lossy(w.program.Stderr)
		return w.serve(ctx, cl.Queue(w.name), signals)
	})
}

// lossy keeps the standard error of a worker from failing or blocking its jobs.
func lossy(stderr io.Writer) io.Writer {
	w := &logging.Writer{Out: stderr, Patience: 2 * time.Second}
	w.Resumed = func(int) { fmt.Fprintln(w, "\nsett: warning: dropped text, because the standard error was blocked") }
	return w
}

// serve works on the queue. The first signal begins the drain, and the second one stops the commands.
func (w *queueWorker) serve(ctx context.Context, q client.Queue, signals <-chan os.Signal) error {
	taking, drain := context.WithCancel(ctx)
	defer drain()
	var distrust error
	failures, options := outage{conn: w.connection}, w.options
	options.Report = func(r client.WorkReport) {
		w.report(r)
		if r.Event == client.WorkUnavailable && failures.isFinal(r.Err) {
			distrust = r.Err
			drain()
		}
	}
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	result := make(chan error, 1)
	go func() {
		defer stop()
		err := q.Work(taking, options, func(held context.Context, job kv.Job) ([]kv.Op, error) {
			w.unsettled.Store(job.Fence, nil)
			return nil, w.runJob(held, running, job)
		})
		result <- cmp.Or(err, distrust)
	}()
	var telling sync.WaitGroup
	defer telling.Wait()
	select {
	case err := <-result:
		return err
	case first := <-signals:
		drain()
		telling.Go(func() { w.app.tell("waiting for the running jobs; a second signal stops them") })
		if !awaitSecondSignal(running, signals, first) {
			return <-result
		}
	}
	w.stopped.Store(true)
	stop()
	var err error
	select {
	case err = <-result:
	case <-time.After(w.program.Grace + releaseTime):
	}
	for range w.unsettled.Range {
		return cmp.Or(err, errUnfinished)
	}
	return err
}

// awaitSecondSignal reports whether a second signal arrives before ctx ends. SIGHUP does not count, because a closed
// terminal can cause several.
func awaitSecondSignal(ctx context.Context, signals <-chan os.Signal, first os.Signal) bool {
	for began := time.Now(); ; {
		select {
		case sig := <-signals:
			if sig != syscall.SIGHUP && (sig != first || time.Since(began) >= echoTime) {
				return true
			}
		case <-ctx.Done():
			return false
		}
	}
}

// runJob runs the command until it ends. It stops the command when the job is lost, or when running ends.
func (w *queueWorker) runJob(held, running context.Context, job kv.Job) error {
	ctx, cancel := context.WithCancel(held)
	defer cancel()
	defer context.AfterFunc(running, cancel)()
	failure := &commandError{}
	state, err := w.program.RunJob(ctx, job, &failure.stderr)
	switch {
	case errors.Is(err, supervise.ErrLost) && running.Err() != nil:
		return client.StopWork(errStopped)
	case errors.Is(err, supervise.ErrLost):
		return client.ErrJobLost
	case err != nil:
		return client.StopWork(cannotStart(w.withScriptHint(err)))
	case state.Success():
		return nil
	}
	failure.state = state
	if state.ExitCode() == w.giveUpCode {
		return client.Permanent(failure)
	}
	if supervise.LacksReader(w.program.Stdout) { // the command may have reported SIGPIPE with any exit code
		return client.StopWork(errNoReader)
	}
	return failure
}

// withScriptHint adds the likely cause to the error of a program that exists, but does not start.
func (w *queueWorker) withScriptHint(err error) error {
	switch e, ok := errors.AsType[*os.PathError](err); {
	case !ok || filepath.Base(e.Path) != filepath.Base(w.command[0]):
	case errors.Is(err, syscall.ENOEXEC):
		return fmt.Errorf("%w (a script must begin with #!)", err)
	case errors.Is(err, syscall.ENOENT):
		return fmt.Errorf("%w (if it is a script, check its #! line, which must not end in CRLF)", err)
	}
	return err
}

// report prints all events but successes. Standard output belongs to the command.
func (w *queueWorker) report(r client.WorkReport) {
	if r.Event != client.WorkLost || !w.stopped.Load() {
		w.unsettled.Delete(r.Job.Fence)
	}
	if r.Event == client.WorkFinished {
		return
	}
	cause := cli.Line(r.Err)
	if failure, ok := errors.AsType[*commandError](r.Err); ok { // the command has printed the rest itself
		cause = failure.status()
	}
	job := fmt.Sprintf("job %s, attempt %d", shownName(r.Job.ID), r.Job.Attempt)
	switch r.Event {
	case client.WorkFailed:
		w.app.tell("%s: %s; the job returns in %s", job, cause, kv.FormatDuration(r.Delay))
	case client.WorkGaveUp:
		w.app.tell("%s: %s; the job is dead", job, cause)
	case client.WorkLost:
		w.app.tell("%s: %s", job, cause)
	default:
		w.app.warnOf("the cluster is unavailable, and the worker keeps trying: " + cause)
	}
}
