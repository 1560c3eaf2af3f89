package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	sett "github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/cli/bench"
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
	if s.big.beside > 0 {
		stop := s.writeBeside(ctx)
		sleep.For(ctx, s.duration)
		fmt.Printf("%g GB: before the catch-up: %s\n", gigabytes, stop())
	}
	stop := s.writeBeside(ctx)
	defer stop()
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
	meanwhile := stop()
	if err != nil {
		return fmt.Errorf("catch up: %w", err)
	}
	if _, err := blackbox.AwaitEqual(ctx, []string{s.node.URL, fresh.URL}); err != nil {
		return err
	}
	fmt.Printf("%g GB: a new node has all data and votes after %v (%s)\n", gigabytes, receiver.took.Round(100*time.Millisecond), phases)
	fmt.Printf("%g GB: the sender took %v of CPU and at most %d MiB, the receiver %v and %d MiB\n", gigabytes, sender.cpu, sender.memoryMiB(1), receiver.cpu, receiver.memoryMiB(1))
	if s.big.beside > 0 {
		fmt.Printf("%g GB: during the catch-up: %s\n", gigabytes, meanwhile)
	}
	if err := s.client.RemoveMember(ctx, fresh.ID, sett.MemberOptions{}); err != nil {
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

// writeBeside starts the clients of -beside. Each waits for the response to a small put before the next one. stop ends them
// and describes their latencies.
func (s *bigStore) writeBeside(ctx context.Context) (stop func() string) {
	if s.big.beside == 0 {
		return func() string { return "no puts" }
	}
	puts := bench.Load{Prefix: "beside/", Keys: s.big.beside, ValueBytes: 256, Mix: put.mix, Clients: s.big.beside}
	end := inBackground(ctx, bench.Target{API: bench.Go, Endpoints: []string{s.node.URL}, Timeout: time.Minute}, puts)
	return func() string {
		r, err := end()
		if err != nil {
			return err.Error()
		}
		return "puts: " + describe(r)
	}
}
