//go:build unix

package main

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

func TestQueueWork(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := startCoordinator(t)
	runParallel(t, map[string]func(*testing.T){
		"input": c.testJobInput, "failures": c.testJobFailures, "drain": c.testDrain, "second signal": c.testSecondSignal,
		"lost": c.testLostJob, "killed": c.testKilledWorker, "cannot start": c.testCommandCannotStart,
		"stops": c.testStopsWasteNoAttempt, "leftovers": c.testLeftovers, "own group": c.testOwnGroup,
	})
}

func runParallel(t *testing.T, tests map[string]func(*testing.T)) {
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

func TestQueueWorkRejectsBadUsage(t *testing.T) {
	for line, want := range map[string]string{
		"q":                                   "put --",
		"q true":                              "put --",
		"-- true":                             "sett queue work NAME",
		"q/ -- true":                          "ends in a slash",
		"q --concurrency 0 -- true":           "--concurrency",
		"q --attempts -1 -- true":             "--attempts",
		"q --give-up-code 0 -- true":          "--give-up-code",
		"q --ttl 10ms -- true":                "at least 1s",
		"q --delay 0 -- true":                 "--delay",
		"q --delay 1m --max-delay 1s -- true": "longest delay",
	} {
		r := sett(t, "", []string{"SETT_ENDPOINTS=" + newFake(t).URL}, strings.Fields("queue work "+line)...)
		if r.code != exitUsage || !strings.Contains(r.stderr, want) {
			t.Errorf("sett queue work %s: %+v", line, r)
		}
	}
}

// putJobs adds jobs whose values are their ids.
func (c *coordinator) putJobs(t *testing.T, queue string, ids ...string) {
	t.Helper()
	for _, id := range ids {
		_, err := c.Put(t.Context(), kv.Job{Queue: queue, ID: id}.Key(), []byte(id), client.WriteOptions{ContentType: "a/b"})
		must(t, err)
	}
}

// spawnWorker starts sett queue work with claims that outlast the test. The process's output has both streams.
func (c *coordinator) spawnWorker(t *testing.T, queue string, args ...string) *procs.Process {
	cmd := program(t, append([]string{"queue", "work", queue, "--ttl", "4m"}, args...)...)
	cmd.Env = append(cmd.Env, c.env...)
	return procs.Spawn(t, cmd)
}

func awaitWithinAMinute(t *testing.T, what string, done func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	must(t, blackbox.Await(ctx, what, done))
}

// awaitPrinted waits until a process has printed text.
func awaitPrinted(t *testing.T, p *procs.Process, text string) {
	t.Helper()
	awaitWithinAMinute(t, text, func(context.Context) error {
		if !strings.Contains(p.Output(), text) {
			return fmt.Errorf("the output is %q", p.Output())
		}
		return nil
	})
}

// awaitJobs waits until a queue has so many waiting, delayed, taken and dead jobs.
func (c *coordinator) awaitJobs(t *testing.T, queue string, want [4]uint64) (s kv.QueueStatus) {
	t.Helper()
	awaitWithinAMinute(t, fmt.Sprint("the jobs ", want), func(ctx context.Context) (err error) {
		s, err = c.Queue(queue).Status(ctx, 0)
		if err == nil && [4]uint64{s.Waiting, s.Delayed, s.Taken, s.Dead} != want {
			err = fmt.Errorf("the status is %+v", s)
		}
		return err
	})
	return s
}

func (c *coordinator) testJobInput(t *testing.T) {
	ids := []string{"-a b\n$(x)&\xff", "nul\x00"}
	c.putJobs(t, "input", ids...)
	p := c.spawnWorker(t, "input", "--", "sh", "-c", `printf '<%s>' "$SETT_JOB_QUEUE" "${SETT_JOB_ID-unset}" \
		"$SETT_JOB_ID_BASE64" "$SETT_JOB_ATTEMPT" "$SETT_JOB_CONTENT_TYPE" $((SETT_JOB_FENCE > 1)); cat`)
	c.awaitJobs(t, "input", [4]uint64{})
	must(t, p.Stop())
	for i, shown := range []string{ids[0], "unset"} {
		want := fmt.Sprintf("<input><%s><%s><1><a/b><1>%s", shown, base64.StdEncoding.EncodeToString([]byte(ids[i])), ids[i])
		if !strings.Contains(p.Output(), want) {
			t.Errorf("the output is %q, want %q", p.Output(), want)
		}
	}
}

func (c *coordinator) testJobFailures(t *testing.T) {
	c.putJobs(t, "failures", "127", "65", "flaky", "kill\x1b[2J\n")
	p := c.spawnWorker(t, "failures", "--attempts", "3", "--delay", "100ms", "--give-up-code", "65", "--", "sh", "-c", `
		case $SETT_JOB_ID in
		flaky) [ $SETT_JOB_ATTEMPT = 3 ] ;;
		kill*) kill -9 $$ ;;
		*) seq 1000 >&2; printf '\377attempt %s\n' $SETT_JOB_ATTEMPT >&2; exit $SETT_JOB_ID ;;
		esac`)
	dead := c.awaitJobs(t, "failures", [4]uint64{0, 0, 0, 3}).DeadJobs
	if len(dead) != 3 {
		t.Fatalf("the dead jobs are %+v", dead)
	}
	for i, want := range [][2]string{
		{"exit code 127: ", "1000\n?attempt 3"}, {"exit code 65: ", "1000\n?attempt 1"}, {"signal: killed", "killed"},
	} {
		if got := dead[i].Reason; !strings.HasPrefix(got, want[0]) || !strings.HasSuffix(got, want[1]) {
			t.Errorf("the reason of %q is %q, want %q", dead[i].ID, got, want)
		}
	}
	awaitPrinted(t, p, "sett: job flaky, attempt 2: exit code 1; the job returns in ")
	awaitPrinted(t, p, `sett: job "kill\x1b[2J\n", attempt 3: signal: killed; the job is dead`)
}

func (c *coordinator) testDrain(t *testing.T) {
	c.putJobs(t, "drain", "a", "b")
	gate := filepath.Join(t.TempDir(), "gate")
	must(t, syscall.Mkfifo(gate, 0o600))
	p := c.spawnWorker(t, "drain", "--", "sh", "-c", `echo started; cat "$0"`, gate)
	awaitPrinted(t, p, "started")
	must(t, p.Signal(syscall.SIGTERM))
	awaitPrinted(t, p, "waiting for the running jobs")
	must(t, os.WriteFile(gate, nil, 0o600))
	must(t, p.Wait())
	job, err := c.Queue("drain").Take(t.Context(), client.TakeOptions{TTL: time.Hour})
	if err != nil || job.ID != "b" || job.Attempt != 1 {
		t.Errorf("the next job is %+v, %v", job, err)
	}
	c.awaitJobs(t, "drain", [4]uint64{0, 0, 1, 0})
}

// startStubborn starts a worker whose commands, and their children, ignore SIGTERM and speak if they survive.
func (c *coordinator) startStubborn(t *testing.T, queue string, flags ...string) *running {
	const script = `trap "" TERM; (sleep 60; echo survived) & echo $SETT_JOB_ID; wait`
	args := append([]string{"queue", "work", queue, "--delay", "1h", "--attempts", "1"}, flags...)
	return c.start(t, append(args, "--", "sh", "-c", script)...)
}

func (c *coordinator) testSecondSignal(t *testing.T) {
	c.putJobs(t, "second", "a")
	r := c.startStubborn(t, "second", "--ttl", "4m")
	must(t, r.Process.Signal(syscall.SIGTERM))
	must(t, r.Process.Signal(syscall.SIGINT)) // two equal signals could merge
	r.end(t, exitOther)
	c.awaitJobs(t, "second", [4]uint64{0, 1, 0, 0})
}

func (c *coordinator) testLostJob(t *testing.T) {
	c.putJobs(t, "lost", "a")
	r := c.startStubborn(t, "lost", "--ttl", "14s")
	must(t, r.Process.Signal(syscall.SIGTERM))
	_, err := c.Delete(t.Context(), "lost/_jobs/a", client.WriteOptions{})
	must(t, err)
	r.end(t, exitDone)
}

func (c *coordinator) testKilledWorker(t *testing.T) {
	const jobs = 8
	c.putJobs(t, "killed", strings.Split("abcdefgh", "")...)
	r := c.startStubborn(t, "killed", "--ttl", "4m", "--concurrency", fmt.Sprint(jobs))
	_, err := io.ReadFull(r.out, make([]byte, 2*(jobs-1))) // the other ids
	must(t, err)
	must(t, r.Process.Kill())
	r.end(t, -1)
}

// testOwnGroup kills a worker whose command has made itself the leader of a process group, as timeout does.
func (c *coordinator) testOwnGroup(t *testing.T) {
	_, err := exec.LookPath("timeout")
	long.Need(t, "timeout", err, exec.ErrNotFound)
	c.putJobs(t, "group", "a")
	// cat waits for the value, which the command gets only after its guard knows of it.
	r := c.start(t, "queue", "work", "group", "--ttl", "4m", "--",
		"timeout", "100", "sh", "-c", "cat >/dev/null; echo started; sleep 60; echo survived")
	must(t, r.Process.Kill())
	r.end(t, -1)
}

// testLeftovers runs two jobs under one guard. The first leaves a process, which has the only writer of a pipe.
func (c *coordinator) testLeftovers(t *testing.T) {
	c.putJobs(t, "leftovers", "a", "b")
	pipe := filepath.Join(t.TempDir(), "pipe")
	must(t, syscall.Mkfifo(pipe, 0o600))
	p := c.spawnWorker(t, "leftovers", "--", "sh", "-c", `
		[ $SETT_JOB_ID = a ] || exit 0
		exec >"$0" 2>&1
		(sleep 60; echo survived) &`, pipe)
	if said, err := os.ReadFile(pipe); err != nil || len(said) > 0 {
		t.Errorf("the process in the background said %q, %v", said, err)
	}
	c.awaitJobs(t, "leftovers", [4]uint64{})
	must(t, p.Stop())
}

func (c *coordinator) testCommandCannotStart(t *testing.T) {
	c.putJobs(t, "start", "a", "b")
	script := filepath.Join(t.TempDir(), "script")
	for i, want := range [][4]uint64{{2, 0, 0, 0}, {1, 1, 0, 0}} {
		if i == 1 { // only the start itself shows that the interpreter is missing
			must(t, os.WriteFile(script, []byte("#!/no/such/shell\n"), 0o700))
		}
		p := c.spawnWorker(t, "start", "--attempts", "1", "--delay", "1h", "--", script)
		awaitPrinted(t, p, "sett: start the command: ")
		if i == 1 {
			awaitPrinted(t, p, "check its #! line")
		}
		if err := p.Wait(); err == nil || !strings.Contains(err.Error(), "exit status 127") {
			t.Errorf("the worker ended with %v", err)
		}
		c.awaitJobs(t, "start", want)
	}
}

// testStopsWasteNoAttempt stops Queue.Work just as a job arrives, again and again.
func (c *coordinator) testStopsWasteNoAttempt(t *testing.T) {
	q := c.Queue("stops")
	for range 100 {
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() {
			o := client.WorkOptions{Concurrency: 4, TTL: time.Hour}
			ended <- q.Work(ctx, o, func(_ context.Context, job kv.Job) ([]kv.Op, error) {
				if job.Attempt != 1 {
					t.Errorf("job %s has lost an attempt", job.ID)
				}
				return nil, nil
			})
		}()
		_, err := q.Add(ctx, nil, client.OnceOptions{})
		stop()
		must(t, errors.Join(err, <-ended))
	}
	if s, err := q.Status(t.Context(), 0); err != nil || s.Taken > 0 {
		t.Errorf("the status is %+v, %v", s, err)
	}
}
