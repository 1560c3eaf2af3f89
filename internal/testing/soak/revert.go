//go:build linux

package soak

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/testing/procs"
)

// revertDisk replaces a node's data by an older copy, at the worst moment at which Sett promises to lose nothing.
//
// The largest minority of the nodes is down while the victim and the others, the witnesses, acknowledge writes. The
// victim forgets these writes, and starts together with that minority. They are a majority that lacks the writes. The
// witnesses respond to them, which is the condition of the promise. But mostly the witnesses can't connect to anybody
// for a while, so that none of them wins the election by luck.
func (r *run) revertDisk(ctx context.Context, t target) (ending, error) {
	n := t.nodes[0]
	others := r.othersThan(n, t.rng)
	lagging, witnesses := others[:r.voters-r.quorum()], others[r.voters-r.quorum():]
	old := n.Dir + ".old"
	if err := n.copyData(ctx, old); err != nil {
		return nil, err
	}
	r.say("    %s misses the next writes", names(lagging))
	restartLagging := takeDown(lagging, syscall.SIGKILL)
	if err := r.await(ctx, "a write without "+names(lagging), n.serves); err != nil {
		return nil, err
	}
	sleep.For(ctx, time.Second) // for the writes of the load
	if err := r.awaitServing(ctx, witnesses); err != nil {
		return nil, err
	}
	restartVictim := takeDown(t.nodes, syscall.SIGKILL)
	if err := errors.Join(n.wipe(), os.Rename(old, n.Dir), removeDurably(old)); err != nil {
		return nil, err
	}
	var ways []way
	if t.rng.IntN(4) > 0 {
		r.say("    %s only responds", names(witnesses))
		ways = waysFrom(witnesses, r.nodes)
	}
	reconnect, err := r.cut(ways, "")
	if err != nil {
		return nil, err
	}
	_, _ = restartLagging(ctx) // it never fails
	_, _ = restartVictim(ctx)  // as above
	election, cancel := r.clock.within(ctx, 4*time.Second)
	defer cancel()
	<-election.Done()
	_, err = reconnect(ctx)
	return func(ctx context.Context) (string, error) {
		// The next fault may take the witnesses away, so all nodes must have the writes again.
		return "it started with older data, and all nodes serve again", r.awaitServing(ctx, r.nodes)
	}, err
}

// awaitServing waits until each of the nodes has served a write and a linearizable read.
func (r *run) awaitServing(ctx context.Context, nodes []*node) error {
	for _, n := range nodes {
		if err := r.await(ctx, n.ID+" to serve", n.serves); err != nil {
			return err
		}
	}
	return nil
}

// copyData copies the data directory of a running node as it is at one moment, as a snapshot of its disk does.
func (n *node) copyData(ctx context.Context, to string) error {
	n.mu.Lock()
	process := n.Process
	n.mu.Unlock()
	if process == nil || !n.signal(syscall.SIGSTOP) {
		return fmt.Errorf("%s is not running", n.ID)
	}
	defer n.signal(syscall.SIGCONT)
	// The signal takes effect later. WNOWAIT leaves an exit to the supervisor.
	const stopped = unix.WSTOPPED | unix.WEXITED | unix.WNOWAIT
	if err := unix.Waitid(unix.P_PID, process.Pid(), &unix.Siginfo{}, stopped, nil); err != nil {
		return fmt.Errorf("wait until %s has stopped: %w", n.ID, err)
	}
	_, err := procs.Run(ctx, "cp", "-a", "--sparse=always", n.Dir, to)
	return err
}
