package supervise

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

// RunJob runs the command with the job's value as its standard input, and returns its state. It also copies the
// standard error to stderr. ctx is the context of a [client.WorkFunc], or derived from it. If it ends first, RunJob
// kills the command and returns [ErrLost]. Any other error means that the command could not be started.
//
// The command gets no signals of this process. On Unix it runs in a session of its own, and the processes that it
// leaves there are killed. Writes to c.Stderr must neither fail nor block for long.
// RunJob is safe for concurrent use if c.Stdout and c.Stderr are. The caller must call [Command.Close] at the end.
func (c *Command) RunJob(ctx context.Context, job kv.Job, stderr io.Writer) (*os.ProcessState, error) {
	cmd := c.prepare("SETT_JOB_",
		"QUEUE="+job.Queue,
		"ID="+job.ID,
		"ID_BASE64="+base64.StdEncoding.EncodeToString([]byte(job.ID)),
		fmt.Sprint("ATTEMPT=", job.Attempt),
		fmt.Sprint("FENCE=", job.Fence),
		"CONTENT_TYPE="+job.ContentType)
	input := afterStart{Reader: bytes.NewReader(job.Value), started: make(chan struct{})}
	cmd.Stdin, cmd.Stderr = input, io.MultiWriter(stderr, c.Stderr)
	deadline := func() time.Time { return client.JobDeadline(ctx) }
	group, err := c.takeGroup()
	if err != nil {
		return nil, err
	}
	defer c.returnGroup(group)
	runtime.LockOSThread() // Linux kills the command when the thread that has started it ends
	defer runtime.UnlockOSThread()
	start := func(cmd *exec.Cmd) error {
		defer close(input.started)
		return group.startSession(cmd)
	}
	return c.run(context.WithoutCancel(ctx), cmd, group, claim{held: ctx, deadline: deadline, start: start})
}

// afterStart holds the value of a job back until the guard knows of the command. So no process gets the value without
// a guard.
type afterStart struct {
	io.Reader
	started chan struct{}
}

func (r afterStart) Read(p []byte) (int, error) {
	<-r.started
	return r.Reader.Read(p)
}

// takeGroup returns a group with a running guard, and no other process.
func (c *Command) takeGroup() (*processGroup, error) {
	for group := c.popIdle(); group != nil; group = c.popIdle() {
		if group.sweep() { // somebody may have killed the guard meanwhile
			return group, nil
		}
		group.close()
	}
	return newGroup(c.Environ)
}

func (c *Command) returnGroup(group *processGroup) {
	if !group.sweep() {
		group.close()
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.idle = append(c.idle, group)
}

// popIdle returns nil if no group is idle.
func (c *Command) popIdle() *processGroup {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.idle) == 0 {
		return nil
	}
	group := c.idle[0]
	c.idle = c.idle[1:]
	return group
}

// Close ends the guards that RunJob has kept.
func (c *Command) Close() {
	for group := c.popIdle(); group != nil; group = c.popIdle() {
		group.close()
	}
}
