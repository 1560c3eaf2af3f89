package main

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

// tailSpan is the least length of a row whose p99 is reported. That of a shorter row varies up to twenty times.
const tailSpan = 30 * time.Second

// hasTail reports whether so many operations at that rate have lasted for tailSpan.
func hasTail(ops int64, perSecond float64) bool {
	return math.Round(float64(ops)/perSecond) >= tailSpan.Seconds()
}

// turns returns the order of the sides in a round. Every second round reverses it, so that no side is always the first.
func turns(round, sides int) []int {
	order := make([]int, sides)
	for i := range order {
		order[i] = i
	}
	if round%2 == 1 {
		slices.Reverse(order)
	}
	return order
}

// round is one run of a load on a new cluster of each store. Unless it is together, only one cluster exists at a time.
type round struct {
	load     string
	number   int // from 0
	stores   []store
	nodes    int
	together bool
}

func (o options) round(load string, number int) round {
	stores := o.stores()
	return round{load, number, stores[:], o.nodes, o.together}
}

// play returns the result of measure for each store.
func play[T any](ctx context.Context, r round, measure func(context.Context, *cluster) (T, error)) ([]T, error) {
	results, atOnce := make([]T, len(r.stores)), 1
	if r.together {
		atOnce = len(r.stores)
	}
	for sides := range slices.Chunk(turns(r.number, len(r.stores)), atOnce) {
		err := r.run(ctx, sides, func(side int, c *cluster) (err error) {
			results[side], err = measure(ctx, c)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return results, nil
}

// run starts the clusters of some stores, and then measures all of them at the same time.
func (r round) run(ctx context.Context, sides []int, measure func(side int, c *cluster) error) error {
	title, began := fmt.Sprintf("%s, round %d", r.load, r.number+1), time.Now()
	var m *meeting
	if len(sides) == 2 {
		m = newMeeting()
	}
	stores := mapped(sides, func(side int) store { return r.stores[side] })
	err := withClusters(ctx, stores, r.nodes, func(clusters []*cluster) error {
		started := time.Since(began)
		var g errgroup.Group
		for i, c := range clusters {
			c.meeting = m
			g.Go(func() error {
				defer m.leave()
				if err := measure(sides[i], c); err != nil {
					return fmt.Errorf("%s: %w", c.name, err)
				}
				fmt.Printf("%s, %s: %v, of which the start took %v\n", title, c.name, short(time.Since(began)), short(started))
				return nil
			})
		}
		return g.Wait()
	})
	if err != nil {
		return fmt.Errorf("%s, %w", title, err)
	}
	return nil
}
