package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// watchLoad has one stream of watches to each node.
type watchLoad struct {
	nodes, watchers int
	// keys is the number of different keys of a stream, and events the number that each watch gets.
	keys, events, valueBytes int
}

// measureWatches compares the creation of watches, and their events.
func (c *comparison) measureWatches(ctx context.Context, p pair) error {
	own := watchLoad{nodes: 3, watchers: c.watchers, keys: c.watchers, events: 4, valueBytes: c.valueBytes}
	same := own
	same.keys, same.events = 1, 128
	return errors.Join(
		c.compareRounds(ctx, p, "new watches", own.create),
		c.compareRounds(ctx, p, "events, a key for each watch", own.deliver),
		c.compareRounds(ctx, p, "events, one key for all", same.deliver))
}

func (l watchLoad) key(node, i int) string { return fmt.Sprintf("watch/%d/%09d", node, i%l.keys) }

// watch creates the watches of one stream to a node. etcd's client waits for each before it asks for the next.
func (l watchLoad) watch(ctx context.Context, clients etcdClients, node int) ([]clientv3.WatchChan, error) {
	watches := make([]clientv3.WatchChan, l.watchers)
	for i := range watches {
		watches[i] = clients[node].Watch(ctx, l.key(node, i), clientv3.WithCreatedNotify())
		if r := <-watches[i]; !r.Created || r.Canceled {
			return nil, errors.Join(fmt.Errorf("watch %d was not created", i), r.Err())
		}
	}
	return watches, nil
}

// create fills one stream to each node in turn. The latencies are those of whole streams.
func (l watchLoad) create(ctx context.Context, clients etcdClients, begin func()) (count int, latencies []time.Duration, err error) {
	begin()
	for node := range l.nodes {
		asked := time.Now()
		if _, err := l.watch(ctx, clients, node); err != nil {
			return 0, nil, err
		}
		latencies = append(latencies, time.Since(asked))
	}
	return l.nodes * l.watchers, latencies, nil
}

// deliver puts the watched keys of each node's stream in turn, and waits for all events. The latencies are those of the puts.
func (l watchLoad) deliver(ctx context.Context, clients etcdClients, begin func()) (count int, latencies []time.Duration, err error) {
	streams := make([][]clientv3.WatchChan, l.nodes)
	for node := range streams {
		if streams[node], err = l.watch(ctx, clients, node); err != nil {
			return 0, nil, err
		}
	}
	begin()
	for node, watches := range streams {
		took, err := clients.each(l.keys*l.events, func(c *clientv3.Client, i int) error {
			_, err := c.Put(ctx, l.key(node, i), seededValue(i, l.valueBytes))
			return err
		})
		if err != nil {
			return 0, nil, err
		}
		latencies = append(latencies, took...)
		for _, w := range watches { // the client has buffered what came meanwhile
			for got := 0; got != l.events; {
				r, open := <-w
				if got += len(r.Events); !open || r.Canceled || got > l.events {
					return 0, nil, errors.Join(fmt.Errorf("a watch got %d events instead of %d", got, l.events), r.Err())
				}
			}
		}
	}
	return l.nodes * l.watchers * l.events, latencies, nil
}
