package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Each watch gets ownEvents events if it has its own key, and sharedEvents if all have the same.
const ownEvents, sharedEvents = 4, 128

func (l load) watchKey(member, i int) string {
	if l.op == "fanout" {
		i = 0
	}
	return fmt.Sprintf("watch/%d/%09d", member, i%l.watchers)
}

// watch creates the watches of one stream to a member. etcd's client waits for each before it asks for the next.
func (l load) watch(ctx context.Context, member int) ([]clientv3.WatchChan, error) {
	watches := make([]clientv3.WatchChan, l.watchers)
	for i := range watches {
		watches[i] = l.conns[member].Watch(ctx, l.watchKey(member, i), clientv3.WithCreatedNotify())
		if r := <-watches[i]; !r.Created || r.Canceled {
			return nil, errors.Join(fmt.Errorf("watch %d was not created", i), r.Err())
		}
	}
	return watches, nil
}

// createWatches fills one stream to each member in turn. The latencies are those of whole streams.
func (l load) createWatches(ctx context.Context) (report, error) {
	var latencies []time.Duration
	began := begin()
	for member := range l.endpoints {
		asked := time.Now()
		if _, err := l.watch(ctx, member); err != nil {
			return report{}, err
		}
		latencies = append(latencies, time.Since(asked))
	}
	return newReport(len(l.endpoints)*l.watchers, time.Since(began), latencies), nil
}

// events puts the watched keys of each member's stream in turn, and waits for all events. The latencies are those of the puts.
func (l load) events(ctx context.Context) (report, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute) // a lost event must not block forever
	defer cancel()
	streams := make([][]clientv3.WatchChan, len(l.endpoints))
	for member := range streams {
		var err error
		if streams[member], err = l.watch(ctx, member); err != nil {
			return report{}, err
		}
	}
	puts, want := ownEvents*l.watchers, ownEvents
	if l.op == "fanout" {
		puts, want = sharedEvents, sharedEvents
	}
	var latencies []time.Duration
	began := begin()
	for member, watches := range streams {
		took, err := l.each(puts, func(c *clientv3.Client, i int) error {
			_, err := c.Put(ctx, l.watchKey(member, i), l.value(i))
			return err
		})
		if err != nil {
			return report{}, err
		}
		latencies = append(latencies, took...)
		for _, w := range watches { // the client has buffered what came meanwhile
			for got := 0; got != want; {
				r, open := <-w
				if got += len(r.Events); !open || r.Canceled || got > want {
					return report{}, errors.Join(fmt.Errorf("a watch got %d events instead of %d", got, want), r.Err())
				}
			}
		}
	}
	return newReport(len(streams)*l.watchers*want, time.Since(began), latencies), nil
}
