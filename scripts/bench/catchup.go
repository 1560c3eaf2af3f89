package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/internal/testing/procs"
)

// catchUpTimeout bounds the wait for a new node.
const catchUpTimeout = time.Hour

// measureCatchUp lets an empty node join, and measures the time from its start until it has all data and votes. Then it
// removes the node.
func (s *bigStore) measureCatchUp(ctx context.Context, gigabytes float64) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	fresh, err := s.cluster.add()
	if err != nil {
		return err
	}
	if err := fresh.Start("--join", s.node.GossipAddr); err != nil {
		return err
	}
	var freshPid atomic.Int64
	freshPid.Store(int64(fresh.Pid()))
	stopSender, stopReceiver := observe(&s.pid), observe(&freshPid)
	phases, err := s.awaitVote(ctx, fresh)
	sender, receiver := stopSender(1), stopReceiver(1)
	if err != nil {
		return fmt.Errorf("catch up: %w", err)
	}
	if _, err := blackbox.AwaitEqual(ctx, []string{s.node.URL, fresh.URL}); err != nil {
		return err
	}
	fmt.Printf("%g GB: a new node has all data and votes after %v (%s)\n", gigabytes, receiver.took.Round(100*time.Millisecond), phases)
	fmt.Printf("%g GB: the sender took %v of CPU and at most %d MiB, the receiver %v and %d MiB\n", gigabytes, sender.cpu, sender.memoryMiB(1), receiver.cpu, receiver.memoryMiB(1))
	if err := s.client.RemoveMember(ctx, fresh.ID, client.MemberOptions{}); err != nil {
		return err
	}
	fresh.Kill()
	return os.RemoveAll(fresh.Dir)
}

// awaitVote waits until the new node has all keys, and gives it a vote, which a single second node does not get by itself.
// It describes when the snapshot arrived.
func (s *bigStore) awaitVote(ctx context.Context, fresh *procs.Node) (phases string, err error) {
	began := time.Now()
	var first, last time.Duration
	var before float64
	err = blackbox.Await(ctx, "the new node to vote", func(ctx context.Context) error {
		if received, _, err := blackbox.Metric(ctx, fresh.URL, "sett_install_received_bytes"); err == nil && received > before {
			last = time.Since(began)
			if before == 0 {
				first = last
			}
			before = received
		}
		status, err := blackbox.FetchStatus(ctx, fresh.URL)
		if err != nil || status.Keys < uint64(s.data.keys) {
			sleep.For(ctx, 200*time.Millisecond)
			return errors.Join(err, fmt.Errorf("it has %d of %d keys", status.Keys, s.data.keys))
		}
		_, err = s.client.Promote(ctx, fresh.ID)
		return err
	})
	if err == nil {
		_, err = blackbox.AwaitVoters(ctx, []string{s.node.URL}, 2)
	}
	if before == 0 {
		return "no snapshot was seen", err
	}
	return fmt.Sprintf("the snapshot arrived from %.1fs to %.1fs", first.Seconds(), last.Seconds()), err
}
