package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/jobload"
)

// name is that of the stream, its subject and its consumer.
const name = "jobs"

// load measures a work queue that has a replica on each of the servers in its arguments. It prints the jobs a second.
func load(args []string) error {
	flags := flag.NewFlagSet("load", flag.ExitOnError)
	span := flags.Duration("duration", time.Second, "time for which jobs are added")
	prefetch := flags.Bool("prefetch", false, "each connection fetches jobs before its workers ask for them")
	if err := flags.Parse(args); err != nil || flags.NArg() == 0 {
		return errors.New("want the addresses of the servers after the flags")
	}
	ctx := context.Background()
	var fetched chan jetstream.Msg
	if *prefetch {
		fetched = make(chan jetstream.Msg)
	}
	var conns []jobload.Queue
	for _, addr := range flags.Args() {
		q := &queue{fetched: fetched}
		if err := retry(ctx, func(ctx context.Context) error { return q.open(ctx, addr, flags.NArg()) }); err != nil {
			return err
		}
		conns = append(conns, q)
	}
	perSecond, err := jobload.Run(ctx, conns, *span)
	if err == nil {
		fmt.Println(perSecond)
	}
	return err
}

// retry calls try until it succeeds, for jobload.Timeout at most.
func retry(ctx context.Context, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, jobload.Timeout)
	defer cancel()
	for {
		attempt, cancel := context.WithTimeout(ctx, time.Second) // a cluster without a leader does not respond
		err := try(attempt)
		cancel()
		if err == nil || !wait.For(ctx, 50*time.Millisecond) {
			return err
		}
	}
}

// queue is a connection to one server. It lasts until the program ends.
type queue struct {
	js       jetstream.JetStream
	stream   jetstream.Stream
	consumer jetstream.Consumer
	// fetched has the jobs that all connections have fetched ahead. If it is nil, a worker asks for each job.
	fetched chan jetstream.Msg
}

// open connects, and creates the stream and its consumer unless they exist.
func (q *queue) open(ctx context.Context, addr string, replicas int) (err error) {
	if q.js == nil {
		conn, err := nats.Connect(addr)
		if err != nil {
			return err
		}
		q.js, err = jetstream.New(conn)
		if err != nil {
			return err
		}
	}
	q.stream, err = q.js.CreateStream(ctx, jetstream.StreamConfig{
		Name: name, Retention: jetstream.WorkQueuePolicy, Storage: jetstream.FileStorage, Replicas: replicas,
	})
	if err != nil {
		return err
	}
	q.consumer, err = q.stream.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: name, AckWait: jobload.Timeout})
	if err == nil && q.fetched != nil {
		_, err = q.consumer.Consume(func(m jetstream.Msg) { q.fetched <- m })
	}
	return err
}

func (q *queue) Add(ctx context.Context, job []byte) error {
	_, err := q.js.Publish(ctx, name, job)
	return err
}

func (q *queue) Work(ctx context.Context) ([]byte, error) {
	m, err := q.take(ctx)
	if err != nil {
		return nil, err
	}
	return m.Data(), m.DoubleAck(ctx)
}

func (q *queue) take(ctx context.Context) (jetstream.Msg, error) {
	if q.fetched == nil {
		return q.consumer.Next(jetstream.FetchContext(ctx))
	}
	select {
	case m := <-q.fetched:
		return m, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Len waits for an empty stream, because NATS removes a job some time after it has confirmed the acknowledgement.
func (q *queue) Len(ctx context.Context) (int, error) {
	for {
		info, err := q.stream.Info(ctx)
		if err != nil {
			return 0, err
		}
		if info.State.Msgs == 0 || !wait.For(ctx, 50*time.Millisecond) {
			return int(info.State.Msgs), nil
		}
	}
}
