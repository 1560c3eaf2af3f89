package supervise

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

// RunJob runs the command with the job's value as its standard input, and returns its state. It also copies the
// standard error to stderr. ctx is the context of a [client.WorkFunc], or derived from it. If it ends first, RunJob
// kills the command and returns [ErrLost]. Any other error means that the command could not be started.
//
// The command gets no signals of this process. RunJob is safe for concurrent use if c.Stdout and c.Stderr are.
func (c *Command) RunJob(ctx context.Context, job kv.Job, stderr io.Writer) (*os.ProcessState, error) {
	cmd := c.prepare("SETT_JOB_",
		"QUEUE="+job.Queue,
		"ID="+job.ID,
		"ID_BASE64="+base64.StdEncoding.EncodeToString([]byte(job.ID)),
		fmt.Sprint("ATTEMPT=", job.Attempt),
		fmt.Sprint("FENCE=", job.Fence),
		"CONTENT_TYPE="+job.ContentType)
	cmd.Stdin, cmd.Stderr = bytes.NewReader(job.Value), io.MultiWriter(stderr, c.Stderr)
	deadline := func() time.Time { return client.JobDeadline(ctx) }
	return c.run(context.WithoutCancel(ctx), cmd, claim{held: ctx, deadline: deadline, mustSucceed: true})
}
