//go:build linux

package soak

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	// The range has negative numbers and those of two digits, whose order differs from that of their texts.
	stockMin, stockMax int64 = -3, 12
	stockClients             = 3

	stockChanges    figure = "changes of a stock within its bounds"
	stockRejections figure = "changes of a stock that a bound or a condition rejected"
)

// stock is a number that several clients change at once, and that must stay within its bounds.
type stock struct {
	crowd
	key     string
	began   time.Time
	history []porcupine.Operation // guarded by mu
}

// stockChange is a request and its response. The sum is valid if it was applied.
type stockChange struct {
	by               int64
	decided, applied bool
	sum              int64
}

// stockModel applies a change exactly if the sum is within the bounds. The input of an operation is a stockChange.
var stockModel = porcupine.Model{
	Init: func() any { return int64(0) },
	Step: func(state, input, _ any) (bool, any) {
		have, _ := state.(int64)
		c, _ := input.(stockChange)
		if sum := have + c.by; stockMin <= sum && sum <= stockMax {
			return !c.decided || c.applied && c.sum == sum, sum
		}
		return !c.applied, have
	},
	DescribeOperation: func(input, _ any) string { return fmt.Sprintf("stock %+v", input) },
}

// startStock starts the clients in wg. They end with ctx.
func (w crowd) startStock(ctx context.Context, wg *sync.WaitGroup) {
	s := &stock{crowd: w, key: w.prefix + "stock", began: time.Now()}
	w.checks = append(w.checks, s.check)
	for id := range stockClients {
		wg.Go(func() {
			for i := 0; wait.For(ctx, about(400*time.Millisecond)); i++ {
				s.change(ctx, id, fmt.Sprint(s.key, id, "-", i))
			}
		})
	}
}

// change retries a random change under one idempotency key, until it is decided or ctx ends.
func (s *stock) change(ctx context.Context, id int, once string) {
	send := s.withBounds
	if rand.IntN(2) == 0 {
		send = s.withConditions
	}
	op := porcupine.Operation{ClientId: id, Call: int64(time.Since(s.began)), Return: math.MaxInt64}
	c := stockChange{by: rand.Int64N(17) - 8}
	c.decided = s.persist(ctx, func(ctx context.Context) error { return send(ctx, &c, once) })
	if c.decided {
		op.Return = int64(time.Since(s.began))
		s.count(map[bool]figure{true: stockChanges, false: stockRejections}[c.applied])
	}
	op.Input = c
	s.mu.Lock()
	defer s.mu.Unlock()
	s.history = append(s.history, op)
}

func (s *stock) withBounds(ctx context.Context, c *stockChange, once string) error {
	bounds := kv.Counter{Min: new(stockMin), Max: new(stockMax)}
	got, err := s.sett.IncrCounter(ctx, s.key, c.by, bounds, client.WriteOptions{IdempotencyKey: once})
	if e, ok := errors.AsType[*kv.Error](err); ok && e.Reason == kv.ReasonOutOfBounds {
		return nil
	}
	c.applied, c.sum = err == nil, got.Number
	return err
}

func (s *stock) withConditions(ctx context.Context, c *stockChange, once string) error {
	t := kv.Txn{
		If: []kv.Cond{
			kv.CompareInteger(s.key, kv.CmpGreater, stockMin-c.by-1),
			kv.CompareInteger(s.key, kv.CmpLess, stockMax-c.by+1),
		},
		Then: []kv.Op{{Kind: kv.OpIncr, Key: s.key, By: c.by}},
	}
	t.Once.Key = once
	got, err := s.sett.Txn(ctx, t)
	if err == nil && got.Succeeded {
		c.applied, c.sum = true, got.Ops[0].Number
	}
	return err
}

// check checks the history, which ends with the value in got.
func (s *stock) check(_ context.Context, got listing) error {
	last, err := strconv.ParseInt(cmp.Or(string(got.keys[s.key].Value), "0"), 10, 64)
	if err == nil {
		now, read := int64(time.Since(s.began)), stockChange{decided: true, applied: true, sum: last}
		end := porcupine.Operation{ClientId: stockClients, Input: read, Call: now, Return: now}
		err = s.run.linearizable(stockModel, append(s.history, end))
	}
	if err != nil {
		return fmt.Errorf("the stock %s: %w", s.key, err)
	}
	return nil
}
