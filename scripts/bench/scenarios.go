package main

import (
	"context"
	"time"

	"github.com/settkv/sett/client"
)

// scenario is a measurement that flags choose.
type scenario struct {
	chosen  bool
	measure func(context.Context, options) error
}

// run runs the first scenario that the options choose.
func run(ctx context.Context, o options) error {
	for _, s := range []scenario{
		{o.restartKeys > 0, measureRestart},
		{o.etcd != "" || o.against != "", measureParts}, // parts.go has its table
		{o.secure, measureSecure},
		{o.big.gigabytes != 0 || o.big.catchUp != 0, measureBig},
		{o.tuning != "", measureTuning},
		{o.dataKeys > 0, onThreeNodes(site.measureData)},
		{o.flat > 0, onThreeNodes(site.measureFlat)},
		{o.disk > 0 && o.overwrites > 0, onThreeNodes(site.measureOverwrites)},
		{o.disk > 0, onThreeNodes(site.measureDisk)},
		{o.idle > 0, onThreeNodes(site.measureIdle)},
	} {
		if s.chosen {
			return s.measure(ctx, o)
		}
	}
	return onThreeNodes(site.measureAlone)(ctx, o)
}

// site is the one cluster of a scenario that compares nothing.
type site struct {
	options
	urls  []string
	nodes []*client.Client // a client of each
	pids  []int
}

// onThreeNodes returns a scenario that measures a new cluster.
func onThreeNodes(measure func(site, context.Context) error) func(context.Context, options) error {
	return func(ctx context.Context, o options) error {
		three := o.store()
		three.profiled = true
		c, err := three.start(ctx, 3)
		if err != nil {
			return err
		}
		defer c.stop()
		s := site{options: o, urls: c.urls(), pids: c.pids()}
		printMemory("empty store", s.pids)
		for _, url := range s.urls {
			c, err := dial(url)
			if err != nil {
				return err
			}
			defer c.Close()
			s.nodes = append(s.nodes, c)
		}
		return measure(s, ctx)
	}
}

// dial returns a client of one node.
func dial(url string) (*client.Client, error) {
	return client.New(client.Config{Endpoints: []string{url}, Timeout: time.Minute})
}
