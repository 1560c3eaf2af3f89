//go:build unix

package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

// coordinator is a real node for tests of leases, locks and elections.
type coordinator struct {
	node *exec.Cmd
	env  []string
	*client.Client
}

func startCoordinator(t *testing.T) *coordinator {
	t.Helper()
	node, addr := serveNode(t, t.TempDir())
	cl, err := client.New(client.Config{Endpoints: []string{addr}, Timeout: time.Minute})
	must(t, err)
	t.Cleanup(cl.Close)
	c := &coordinator{node, []string{"SETT_ENDPOINTS=" + addr, "SETT_TIMEOUT=1m"}, cl}
	c.session(t) // it waits for the leader
	return c
}

func mustBe(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
}

func (c *coordinator) session(t *testing.T) *client.Session {
	t.Helper()
	s, err := c.NewSession(t.Context(), client.SessionOptions{TTL: 4 * time.Minute})
	must(t, err)
	t.Cleanup(func() { must(t, s.Close(context.Background())) })
	return s
}

// running is a process of sett. Its output ends only when the process and all its descendants have ended.
type running struct {
	*exec.Cmd
	out   *bufio.Reader
	first []string // the words of its first line
}

func (c *coordinator) start(t *testing.T, args ...string) *running {
	t.Helper()
	r := &running{Cmd: program(t, args...)}
	r.Env = append(r.Env, c.env...)
	out, err := r.StdoutPipe()
	must(t, err)
	must(t, r.Start())
	t.Cleanup(func() { _ = r.Process.Kill() })
	r.out = bufio.NewReader(out)
	line, err := r.out.ReadString('\n')
	must(t, err)
	r.first = strings.Fields(line)
	return r
}

// end waits for the end of the output, and checks the exit code.
func (r *running) end(t *testing.T, code int) {
	t.Helper()
	rest, err := io.ReadAll(r.out)
	must(t, err)
	if _ = r.Wait(); r.ProcessState.ExitCode() != code || len(rest) > 0 {
		t.Errorf("%v with the output %q, want exit code %d", r.ProcessState, rest, code)
	}
}

// stubborn ignores SIGTERM, and has a child that does too and that speaks if it survives.
var stubborn = []string{"--", "sh", "-c", `trap "" TERM; (sleep 60; echo survived) & echo $SETT_LOCK_LEASE; wait`}

func TestCoordination(t *testing.T) {
	t.Parallel()
	c := startCoordinator(t)
	for name, test := range map[string]func(*testing.T){
		"lease commands": c.testLeaseCommands, "exclusion": c.testExclusion, "loss": c.testLoss, "semaphore": c.testSemaphore,
		"election": c.testElection, "lock command": c.testLockCommand, "command ends": c.testCommandEnds, "elect command": c.testElectCommand,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

func (c *coordinator) testLeaseCommands(t *testing.T) {
	id := strings.TrimSpace(sett(t, "", c.env, "lease", "grant", "1h").out)
	for _, step := range []struct {
		line, want string
		code       int
	}{
		{"put leased v --lease ID", "created", 0},
		{"get leased -o json", `"lease":"ID"`, 0},
		{"lease show ID", `"leased"`, 0},
		{"lease list", "ID", 0},
		{"lease show 6746248246413047240", "use 5d9f7d09760d35c8", exitUsage},
		{"lease renew ID -o json", `{"id":"ID","ttl":"1h`, 0},
		{"lease revoke ID", "revoked", 0},
		{"get leased", "", exitNotFound},
		{"lease keep-alive ID", "no lease", exitNotFound},
		{"put leased v --lease ID", "no lease", exitNotFound},
		{"lease show xyz", "hexadecimal", exitUsage},
		{"lease grant 1ms", "must be 1s", exitUsage},
		{"lock name --wait never -- true", "0 to only try, or forever", exitUsage},
		{"lock name true", "put --", exitUsage},
		{"lock name -- /no/such/program", "start the command", exitCannotStart},
		{"elect vacant", "no leader", exitNotFound},
	} {
		r := sett(t, "", c.env, strings.Fields(strings.ReplaceAll(step.line, "ID", id))...)
		if r.code != step.code || !strings.Contains(r.out+r.stderr, strings.ReplaceAll(step.want, "ID", id)) {
			t.Errorf("%s: %+v", step.line, r)
		}
	}
}

// Goroutines exclude each other, whether they share a session or not.
func (c *coordinator) testExclusion(t *testing.T) {
	var fence atomic.Uint64
	var wg sync.WaitGroup
	sessions := []*client.Session{c.session(t), c.session(t)}
	for i := range 4 {
		m := sessions[i%2].Mutex("/odd//name?")
		wg.Go(func() {
			for range 4 {
				err := m.Lock(t.Context())
				own := uint64(m.Claim().Fence)
				before := fence.Swap(own)
				_, putErr := c.Put(t.Context(), "work", nil, client.WriteOptions{})
				if now := fence.Load(); before >= own || now != own {
					t.Errorf("fence %d between %d and %d", own, before, now)
				}
				if err := errors.Join(err, putErr, m.Unlock(t.Context())); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
}

func (c *coordinator) testLoss(t *testing.T) {
	ctx, m := t.Context(), c.session(t).Mutex("loss")
	holds := func() bool {
		res, err := c.Txn(ctx, kv.Txn{If: []kv.Cond{m.Claim().Held()}})
		must(t, err)
		return res.Succeeded
	}
	must(t, m.Lock(ctx))
	if m.Context().Err() != nil || !holds() {
		t.Fatal("the lock is not held")
	}
	_, err := c.Delete(ctx, m.Claim().Key, client.WriteOptions{})
	must(t, err)
	if <-m.Context().Done(); holds() {
		t.Error("the condition of a lost lock holds")
	}
	mustBe(t, m.Unlock(ctx), client.ErrNotHeld)
	must(t, m.TryLock(ctx))
}

func (c *coordinator) testSemaphore(t *testing.T) {
	ctx := t.Context()
	first, third := c.session(t).Semaphore("two", 2), c.session(t).Semaphore("two", 2)
	must(t, first.Lock(ctx))
	must(t, c.session(t).Semaphore("two", 2).Lock(ctx))
	mustBe(t, third.TryLock(ctx), client.ErrLocked)
	short, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	mustBe(t, third.Lock(short), context.DeadlineExceeded)
	must(t, first.Unlock(ctx))
	must(t, c.session(t).Semaphore("two", 2).Lock(ctx)) // the third has left the queue
}

func (c *coordinator) testElection(t *testing.T) {
	ctx, e := t.Context(), c.session(t).Election("a/observe")
	next, stop := iter.Pull2(e.Observe(ctx))
	defer stop()
	sees := func(want string) {
		t.Helper()
		if l, err, _ := next(); err != nil || string(l.Value) != want || (l.Key == "") != (want == "") {
			t.Fatalf("observed %+v, %v, want %q", l, err, want)
		}
	}
	sees("")
	must(t, e.Campaign(ctx, []byte("one")))
	sees("one")
	must(t, e.Proclaim(ctx, []byte("two")))
	sees("two")
	if l, err := e.Leader(ctx); err != nil || l.Fence != e.Claim().Fence {
		t.Errorf("%+v, %v", l, err)
	}
	must(t, e.Resign(ctx))
	sees("")
	mustBe(t, e.Proclaim(ctx, []byte("three")), client.ErrNotHeld)
}

func (c *coordinator) testLockCommand(t *testing.T) {
	r := c.start(t, "lock", "job", "--ttl", "4m", "--wait", "forever", "--", "sh", "-c", `trap "exit 7" TERM; echo $SETT_LOCK_KEY $SETT_LOCK_FENCE; sleep 60 & wait`)
	item, _, err := c.Get(t.Context(), r.first[0], kv.ReadOptions{})
	if err != nil || fmt.Sprint(item.CreateRevision) != r.first[1] {
		t.Errorf("%q: %+v, %v", r.first, item, err)
	}
	for _, wait := range []string{"0", "50ms"} {
		if got := sett(t, "", c.env, "lock", "job", "--ttl", "4m", "--wait", wait); got.code != exitPrecondition {
			t.Errorf("--wait %s: %+v", wait, got)
		}
	}
	must(t, r.Process.Signal(syscall.SIGTERM))
	r.end(t, 7)
	r = c.start(t, "lock", "job", "--ttl", "4m", "--wait", "1ns", "-o", "raw")
	if fence, err := strconv.ParseUint(r.first[0], 10, 64); err != nil || kv.Revision(fence) <= item.CreateRevision {
		t.Errorf("fence %q after %d", r.first, item.CreateRevision)
	}
	must(t, r.Process.Signal(syscall.SIGINT))
	r.end(t, 0)
}

func (c *coordinator) testCommandEnds(t *testing.T) {
	killed := c.start(t, append([]string{"lock", "killed", "--ttl", "4m"}, stubborn...)...)
	must(t, killed.Process.Kill())
	killed.end(t, -1)

	revoked := c.start(t, "lock", "revoked", "--ttl", "4m", "--", "sh", "-c", `(trap "" TERM; echo $SETT_LOCK_LEASE; sleep 30; echo survived) & wait`)
	if r := sett(t, "", c.env, "lease", "revoke", revoked.first[0]); r.code != 0 {
		t.Fatal(r)
	}
	revoked.end(t, exitOutcomeUnknown)

	stopped := c.start(t, "lock", "stopped", "--ttl", "4m", "--", "sh", "-c", `echo $$; exec sleep 30`)
	pid, err := strconv.Atoi(stopped.first[0])
	must(t, err)
	// A command that does not lead its group can leave it by making itself a leader, as timeout does.
	if group, err := syscall.Getpgid(pid); group != pid {
		t.Errorf("the command %d is in the group %d: %v", pid, group, err)
	}
	must(t, syscall.Kill(pid, syscall.SIGSTOP))
	must(t, stopped.Process.Signal(syscall.SIGTERM))
	stopped.end(t, 128+int(syscall.SIGTERM))
}

func (c *coordinator) testElectCommand(t *testing.T) {
	r := c.start(t, "elect", "boss", "me", "--ttl", "4m", "-o", "json")
	var claim struct{ Key string }
	must(t, json.Unmarshal([]byte(r.first[0]), &claim))
	if got := sett(t, "", c.env, "elect", "boss"); got.out != "me\n" {
		t.Errorf("%+v", got)
	}
	_, err := c.Delete(t.Context(), claim.Key, client.WriteOptions{})
	must(t, err)
	r.end(t, exitOutcomeUnknown)
}

// The command ends although nothing tells sett that the lock is lost: the node is frozen, or sett itself is.
func TestCommandEndsWithoutRenewals(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := startCoordinator(t)
	// The stopped sett keeps its output open, so its command writes to a named pipe.
	fifo := filepath.Join(t.TempDir(), "fifo")
	must(t, syscall.Mkfifo(fifo, 0o600))
	both, err := os.OpenFile(fifo, os.O_RDWR, 0)
	must(t, err)
	pipe, err := os.Open(fifo)
	must(t, err)
	defer pipe.Close()
	stopped := c.start(t, "lock", "stopped", "--ttl", "14s", "--", "sh", "-c", `exec 3>"$0"; echo started; sleep 60; echo survived >&3`, fifo)
	must(t, both.Close())
	cutOff := c.start(t, append([]string{"lock", "cut-off", "--ttl", "14s"}, stubborn...)...)
	must(t, stopped.Process.Signal(syscall.SIGSTOP))
	must(t, c.node.Process.Signal(syscall.SIGSTOP))
	defer func() { must(t, c.node.Process.Signal(syscall.SIGCONT)) }()
	cutOff.end(t, exitOutcomeUnknown)
	if said, err := io.ReadAll(pipe); err != nil || len(said) > 0 {
		t.Errorf("the command of the stopped sett: %q, %v", said, err)
	}
	must(t, stopped.Process.Signal(syscall.SIGCONT))
	stopped.end(t, exitOutcomeUnknown)
}
