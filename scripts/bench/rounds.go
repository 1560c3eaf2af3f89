package main

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"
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

// round is one run of a load on a new cluster of each store. Only one cluster exists at a time.
type round struct {
	load   string
	number int // from 0
	stores []store
	nodes  int
}

func (o options) round(load string, number int) round {
	stores := o.stores()
	return round{load, number, stores[:], o.nodes}
}

// play returns the result of measure for each store.
func play[T any](ctx context.Context, r round, measure func(context.Context, *cluster) (T, error)) ([]T, error) {
	results := make([]T, len(r.stores))
	for _, i := range turns(r.number, len(r.stores)) {
		title, began := fmt.Sprintf("%s, round %d, %s", r.load, r.number+1, r.stores[i].name), time.Now()
		c, err := r.stores[i].start(ctx, r.nodes)
		started := time.Since(began)
		if err == nil {
			results[i], err = measure(ctx, c)
			c.stop()
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", title, err)
		}
		fmt.Printf("%s: %v, of which the start took %v\n", title, short(time.Since(began)), short(started))
	}
	return results, nil
}
