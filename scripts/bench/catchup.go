package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	sett "github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/testing/blackbox"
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
	fresh, err := s.startNode("node2", "--join", s.node.gossip)
	if err != nil {
		stop()
		return err
	}
	defer fresh.kill()
	var receiver cost
	var phases string
	sender, err := s.node.observe(func() (_ int, err error) {
		receiver, err = fresh.observe(func() (_ int, err error) {
			phases, err = s.awaitVote(ctx, fresh)
			return 1, err
		})
		return 1, err
	})
	meanwhile := stop()
	if err != nil {
		return fmt.Errorf("catch up: %w", err)
	}
	if _, err := blackbox.AwaitEqual(ctx, []string{s.node.url, fresh.url}); err != nil {
		return err
	}
	fmt.Printf("%g GB: a new node has all data and votes after %v (%s)\n", gigabytes, receiver.took.Round(100*time.Millisecond), phases)
	fmt.Printf("%g GB: the sender took %v of CPU and at most %d MiB, the receiver %v and %d MiB\n", gigabytes, sender.cpu, sender.memoryMiB(1), receiver.cpu, receiver.memoryMiB(1))
	if s.big.beside > 0 {
		fmt.Printf("%g GB: during the catch-up: %s\n", gigabytes, meanwhile)
	}
	if err := s.node.client.RemoveMember(ctx, "node2", sett.MemberOptions{}); err != nil {
		return err
	}
	fresh.kill()
	return os.RemoveAll(fresh.dir)
}

// awaitVote waits until the new node has all keys, and gives it a vote, which a single second node does not get by itself.
// It describes when the snapshot arrived.
func (s *bigStore) awaitVote(ctx context.Context, fresh *bigNode) (phases string, err error) {
	began := time.Now()
	var first, last time.Duration
	var before float64
	err = blackbox.Await(ctx, "the new node to vote", func(ctx context.Context) error {
		if received, _, err := blackbox.Metric(ctx, fresh.url, "sett_install_received_bytes"); err == nil && received > before {
			last = time.Since(began)
			if before == 0 {
				first = last
			}
			before = received
		}
		status, err := blackbox.FetchStatus(ctx, fresh.url)
		if err != nil || status.Keys < uint64(s.data.keys) {
			sleep.For(ctx, 200*time.Millisecond)
			return errors.Join(err, fmt.Errorf("it has %d of %d keys", status.Keys, s.data.keys))
		}
		_, err = s.node.client.Promote(ctx, "node2")
		return err
	})
	if err == nil {
		_, err = blackbox.AwaitVoters(ctx, []string{s.node.url}, 2)
	}
	if before == 0 {
		return "no snapshot was seen", err
	}
	return fmt.Sprintf("the snapshot arrived from %.1fs to %.1fs", first.Seconds(), last.Seconds()), err
}

// writeBeside starts the clients of -beside. Each waits for the response to a small put before the next one. stop ends them
// and describes their latencies.
func (s *bigStore) writeBeside(ctx context.Context) (stop func() string) {
	running, cancel := context.WithCancel(ctx)
	var mu sync.Mutex
	var latencies []time.Duration
	var failed int
	var clients sync.WaitGroup
	began := time.Now()
	for i := range s.big.beside {
		clients.Go(func() {
			for running.Err() == nil {
				sent := time.Now()
				_, err := s.node.client.Put(ctx, "beside/"+strconv.Itoa(i), make([]byte, 256), sett.WriteOptions{})
				mu.Lock()
				latencies = append(latencies, time.Since(sent).Round(10*time.Microsecond))
				if err != nil {
					failed++
				}
				mu.Unlock()
			}
		})
	}
	return func() string {
		cancel()
		clients.Wait()
		n := len(latencies)
		if n == 0 {
			return "no puts"
		}
		slices.Sort(latencies)
		return fmt.Sprintf("%.0f puts a second, p50 %v, p99 %v, %d errors", float64(n)/time.Since(began).Seconds(), latencies[n/2], latencies[n*99/100], failed)
	}
}
