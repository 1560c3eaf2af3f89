package main

import (
	"context"
	"errors"
	"net"
	"os"
	"time"

	"github.com/settkv/sett/cmd/sett/bench"
	"github.com/settkv/sett/internal/wait"
)

// measureWaits measures operations with almost no data. Their time is that of timers and round trips.
func (c *comparison) measureWaits(ctx context.Context) error {
	join := copyLoad{1, 256, []copyStep{{"join", (*copySite).join}}}
	if err := c.measureCopyLoads(ctx, join, copyLoad{1, 256, rollingSteps()}); err != nil {
		return err
	}
	stores := c.stores()
	for number := range c.rounds {
		took, err := play(ctx, round{load: "one node", number: number, stores: stores[:], nodes: 1}, measureStarts)
		if err != nil {
			return err
		}
		for i, name := range []string{"restart", "first start"} {
			c.table.add("one node, "+name+" to a write", nanoseconds, float64(took[0][i]), float64(took[1][i]), 0)
		}
	}
	return nil
}

// measureStarts kills the only node of c, and starts it with its data and then without.
func measureStarts(ctx context.Context, c *cluster) (took [2]time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	n := c.nodes[0]
	for i, empty := range []bool{false, true} {
		n.Kill()
		if empty {
			err = os.RemoveAll(n.Dir)
		}
		began := time.Now()
		if err := errors.Join(err, c.startNode(n)); err != nil {
			return took, err
		}
		for err = c.putOnce(ctx); err != nil; err = c.putOnce(ctx) {
			if !wait.For(ctx, 5*time.Millisecond) {
				return took, err
			}
		}
		took[i] = time.Since(began)
	}
	return took, nil
}

// putOnce puts a key if the first node listens. etcd's client would pause for a second after a refused connection.
func (c *cluster) putOnce(ctx context.Context) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", c.nodes[0].EtcdAddr)
	if err != nil {
		return err
	}
	_ = conn.Close() // it has carried nothing
	client, err := bench.DialEtcd(c.target(bench.SharedEtcd))
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }() // its write has ended
	_, err = client.Put(ctx, "first", "x")
	return err
}
