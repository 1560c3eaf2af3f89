package testcluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

// bank has accounts that exist only while their balance is not 0. A balance may be negative, so the sum is always 0.
type bank struct {
	*client.Client
	transfers, views atomic.Int64
}

const accountPrefix = "account/"

// addTo adds to the number in key, and deletes the key if the sum is 0.
func addTo(tx *client.Tx, key string, amount int) error {
	item, err := tx.Get(key)
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return err
	}
	n, _ := strconv.Atoi(string(item.Value)) // 0 for an absent key
	if n+amount == 0 {
		return tx.Delete(key)
	}
	return tx.Set(key, []byte(strconv.Itoa(n+amount)))
}

// transfer moves money between two of the newest accounts, and counts that in the store.
func (b *bank) transfer(ctx context.Context, rng *rand.Rand) error {
	account := func() string { return fmt.Sprint(accountPrefix, b.transfers.Load()/4+rng.Int64N(32)) }
	from, to := account(), account()
	amount := 1 + rng.IntN(3)
	err := b.Update(ctx, func(tx *client.Tx) error {
		count := kv.Op{Kind: kv.OpIncr, Key: "transfers", By: 1}
		return errors.Join(addTo(tx, from, -amount), addTo(tx, to, amount), tx.Also(count))
	})
	if err == nil {
		b.transfers.Add(1)
	}
	return err
}

// audit checks the sum. It scans twice, so that transfers and kills come between its reads.
func (b *bank) audit(ctx context.Context) error {
	defer b.views.Add(1)
	return b.ViewFunc(ctx, func(tx *client.Tx) error {
		const middle = accountPrefix + "3"
		sum := 0
		for _, half := range []kv.Range{{End: middle}, {Start: middle, End: kv.PrefixEnd(accountPrefix)}} {
			for item, err := range tx.Scan(half, client.TxScanOptions{}) {
				if err != nil {
					return err
				}
				n, _ := strconv.Atoi(string(item.Value))
				sum += n
			}
		}
		if sum != 0 {
			return fmt.Errorf("the sum at revision %d is %d", tx.Revision(), sum)
		}
		return nil
	})
}

func TestTransfersKeepTheSumUnderKills(t *testing.T) {
	t.Parallel()
	seed := seedOf(t)
	c := startSteady(t, 3, seed)
	cl, err := client.New(client.Config{
		Endpoints: []string{c.Nodes[0].url(), c.Nodes[1].url(), c.Nodes[2].url()}, HTTPClient: c.http,
		Timeout: 3 * time.Minute,
	})
	must(t, err)
	defer cl.Close()
	b := &bank{Client: cl}

	var workers sync.WaitGroup
	var stopped atomic.Bool // a canceled commit would have an unknown outcome
	stop := func() { stopped.Store(true); workers.Wait() }
	defer stop()
	repeat := func(step func() error) {
		workers.Go(func() {
			for !stopped.Load() && !t.Failed() {
				if err := step(); err != nil {
					t.Error(err)
				}
			}
		})
	}
	for i := range uint64(32) {
		rng := rand.New(rand.NewPCG(seed, i))
		repeat(func() error { return b.transfer(t.Context(), rng) })
	}
	repeat(func() error { return b.audit(t.Context()) })
	progress := func() {
		transfers, views := b.transfers.Load(), b.views.Load()
		c.until(3*time.Minute, "transfers and views", func() bool {
			return b.transfers.Load() > transfers+100 && b.views.Load() > views+2 || t.Failed()
		})
	}
	for i := range long.Size(2, 10) {
		progress()
		var victim *Node
		c.until(time.Minute, "a leader", func() bool { victim = c.Leader(); return victim != nil })
		if i%2 == 0 {
			victim = c.Nodes[(slices.Index(c.Nodes, victim)+1)%len(c.Nodes)]
		}
		must(t, victim.Kill())
		must(t, victim.Start())
	}
	progress()
	stop()
	must(t, b.audit(t.Context()))
	count, _, err := b.Get(t.Context(), "transfers", kv.ReadOptions{})
	must(t, err)
	t.Logf("%d transfers, %d views", b.transfers.Load(), b.views.Load())
	if string(count.Value) != fmt.Sprint(b.transfers.Load()) {
		t.Errorf("%d transfers have succeeded, but %s were committed", b.transfers.Load(), count.Value)
	}
}
