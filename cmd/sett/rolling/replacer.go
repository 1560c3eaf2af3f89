package rolling

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"time"

	"github.com/settkv/sett/cmd/sett/dev"
)

// Replacer gives nodes empty disks.
type Replacer interface {
	// Check returns an error if Replace would fail for these servers, or hit another cluster. It is called first.
	Check(ctx context.Context, cluster string, servers []Server) error
	// Replace stops a removed server, erases its data and starts its node again. It is repeated after an interruption.
	Replace(ctx context.Context, lock *Lock, s Server) error
}

// ErrNoReplacer means that the command line must say how disks are replaced.
var ErrNoReplacer = errors.New("say how a node gets an empty disk: --compose for Docker Compose, or --replace COMMAND")

// Dev replaces the disks of a cluster of sett dev.
type Dev struct{ cluster string }

// Check implements Replacer.
func (d *Dev) Check(ctx context.Context, cluster string, servers []Server) error {
	d.cluster = cluster
	for _, s := range servers {
		if err := dev.Ask(ctx, cluster, dev.Request{Node: s.ID}); err != nil {
			return fmt.Errorf("%w (%w)", ErrNoReplacer, err)
		}
	}
	return nil
}

// Replace implements Replacer.
func (d *Dev) Replace(ctx context.Context, _ *Lock, s Server) error {
	return dev.Ask(ctx, d.cluster, dev.Request{Node: s.ID, Erase: s.ServerID})
}

// Command replaces disks with a user's command line, to which it appends the id of the node.
type Command struct {
	Line    string // not blank
	Environ []string
	In      io.Reader
	Out     io.Writer
}

// Check implements Replacer. It does not run the command.
func (c Command) Check(ctx context.Context, _ string, servers []Server) error {
	for _, s := range servers {
		if err := c.check(ctx, s.ID); err != nil {
			return fmt.Errorf("--replace would fail for %s: %w", s.ID, err)
		}
	}
	return nil
}

// Replace implements Replacer.
func (c Command) Replace(ctx context.Context, lock *Lock, s Server) error {
	cmd := lock.command(append(shellWords(strings.TrimSpace(c.Line)), s.ID))
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = c.Environ, c.In, c.Out, c.Out
	return run(ctx, cmd)
}

// run runs a command of a Lock. If ctx ends first, the command goes on, and the next run waits for it.
func run(ctx context.Context, cmd *exec.Cmd) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	cmd.WaitDelay = time.Second // a node that it has started may keep the output open
	if err := cmd.Start(); err != nil {
		return err
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case err := <-ended:
		if errors.Is(err, exec.ErrWaitDelay) {
			return nil
		}
		return err
	}
}
