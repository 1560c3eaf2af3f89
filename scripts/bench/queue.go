package main

import (
	"context"
	"fmt"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	recipe "go.etcd.io/etcd/client/v3/experimental/recipes"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/bench"
	"github.com/settkv/sett/test/jobload"
)

const queueName = "jobs"

// measureQueues measures the work queues of both stores, and that of NATS in the same rounds if -nats is set.
func (c *comparison) measureQueues(ctx context.Context) error {
	label := fmt.Sprintf("jobs of a work queue, %d workers", jobload.Workers)
	for number := range c.rounds {
		r := c.round("queue", number)
		if c.nats != "" && !c.far {
			r.stores = append(r.stores, c.natsStore())
		}
		rates, err := play(ctx, r, c.runQueue)
		if err != nil {
			return err
		}
		ours := rates[0].asking
		fmt.Printf("CPU time of the nodes and the load for a job: %s %s, %s %s\n",
			r.stores[0].name, formatTime(rates[0].cpu), r.stores[1].name, formatTime(rates[1].cpu))
		c.table.add(label, perSecond, ours, rates[1].asking, 0)
		for _, nats := range rates[2:] {
			c.natsTable.add(label, perSecond, ours, nats.asking, 0)
			c.natsTable.add(label+"; NATS fetches ahead", perSecond, ours, nats.prefetching, 0)
		}
	}
	return nil
}

// jobRates has the jobs a second of workers that ask for each job, and of those whose client fetches jobs ahead.
type jobRates struct {
	asking, prefetching float64
	cpu                 float64 // nanoseconds for each job; 0 for NATS
}

// runQueue measures a queue through one instance of the store's Go client for each node.
func (o options) runQueue(ctx context.Context, c *cluster) (rates jobRates, err error) {
	if c.isNATS {
		return o.runNATSQueue(ctx, c)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var conns []jobload.Queue
	for _, url := range c.target(bench.Go).Endpoints {
		q, err := c.dialQueue(ctx, url)
		if err != nil {
			return rates, err
		}
		conns = append(conns, q)
	}
	used, began := cpuMeter(append(c.pids(), os.Getpid())), time.Now()
	rates.asking, err = jobload.Run(ctx, conns, o.duration)
	rates.cpu = float64(used()) / (rates.asking * time.Since(began).Seconds())
	return rates, err
}

// dialQueue returns a connection that lasts until ctx ends.
func (c *cluster) dialQueue(ctx context.Context, url string) (jobload.Queue, error) {
	if c.isEtcd {
		etcd, err := bench.DialEtcd(bench.Target{Endpoints: []string{url}})
		if err != nil {
			return nil, err
		}
		q := etcdQueue{etcd, recipe.NewQueue(etcd, queueName)}
		context.AfterFunc(ctx, q.close)
		return q, nil
	}
	sett, err := dial(url)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, sett.Close)
	return settQueue{sett.Queue(queueName)}, nil
}

type settQueue struct{ queue client.Queue }

func (q settQueue) Add(ctx context.Context, job []byte) error {
	_, err := q.queue.Add(ctx, job, client.OnceOptions{})
	return err
}

func (q settQueue) Work(ctx context.Context) ([]byte, error) {
	job, err := q.queue.Take(ctx, client.TakeOptions{TTL: jobload.Timeout, Wait: jobload.Timeout})
	if err != nil {
		return nil, err
	}
	return job.Value, q.queue.Finish(ctx, job)
}

func (q settQueue) Len(ctx context.Context) (int, error) {
	s, err := q.queue.Status(ctx, 0)
	return int(s.Waiting + s.Taken + s.Dead), err
}

// etcdQueue is etcd's recipe. It deletes a job as it takes it, so it needs no request to finish one. It takes no
// context, so a call closes the connection when its context ends.
type etcdQueue struct {
	client *clientv3.Client
	queue  *recipe.Queue
}

func (q etcdQueue) close() { _ = q.client.Close() } // it fails only if it is closed already

func (q etcdQueue) Add(ctx context.Context, job []byte) error {
	defer context.AfterFunc(ctx, q.close)()
	return q.queue.Enqueue(string(job))
}

func (q etcdQueue) Work(ctx context.Context) (_ []byte, err error) {
	defer context.AfterFunc(ctx, q.close)()
	defer func() {
		if ctx.Err() != nil && recover() != nil { // the recipe panics if its watch ends
			err = ctx.Err()
		}
	}()
	job, err := q.queue.Dequeue()
	return []byte(job), err
}

func (q etcdQueue) Len(ctx context.Context) (int, error) {
	got, err := q.client.Get(ctx, queueName, clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err != nil {
		return 0, err
	}
	return int(got.Count), nil
}
