package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// loadKeys measures a bucket that has a replica on each of the servers in its arguments. Each client has a connection.
// It prints the puts and the gets a second.
func loadKeys(args []string) error {
	flags := flag.NewFlagSet("kv", flag.ExitOnError)
	span := flags.Duration("duration", time.Second, "length of each measurement")
	keys := flags.Int64("keys", 20_000, "keys to choose from")
	valueBytes := flags.Int("value-size", 256, "bytes of a value")
	count := flags.Int("clients", 64, "concurrent clients")
	if err := flags.Parse(args); err != nil || flags.NArg() == 0 {
		return errors.New("want the addresses of the servers after the flags")
	}
	ctx, all := context.Background(), make(clients, *count)
	for i := range all {
		bucket, err := openBucket(ctx, flags.Arg(i%flags.NArg()), flags.NArg())
		if err != nil {
			return err
		}
		all[i] = bucket
	}
	key := func(i int64) string { return fmt.Sprintf("bench/%09d", i) }
	value := make([]byte, *valueBytes) // NATS does not compress it
	put := func(b jetstream.KeyValue, i int64) error {
		_, err := b.Put(ctx, key(i), value)
		return err
	}
	if _, err := all.run(func(i int64, _ time.Duration) bool { return i < *keys }, put); err != nil {
		return fmt.Errorf("fill the bucket: %w", err)
	}
	inSpan := func(_ int64, took time.Duration) bool { return took < *span }
	puts, putErr := all.run(inSpan, func(b jetstream.KeyValue, _ int64) error { return put(b, rand.N(*keys)) })
	gets, getErr := all.run(inSpan, func(b jetstream.KeyValue, _ int64) error {
		_, err := b.Get(ctx, key(rand.N(*keys)))
		return err
	})
	if err := errors.Join(putErr, getErr); err != nil {
		return err
	}
	fmt.Println(puts, gets)
	return nil
}

// openBucket connects, and creates the bucket unless it exists. The connection lasts until the program ends.
func openBucket(ctx context.Context, addr string, replicas int) (bucket jetstream.KeyValue, err error) {
	err = retry(ctx, func(ctx context.Context) error {
		conn, err := nats.Connect(addr)
		if err != nil {
			return err
		}
		js, err := jetstream.New(conn)
		if err == nil {
			bucket, err = js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "keys", Replicas: replicas})
		}
		if err != nil {
			conn.Close()
		}
		return err
	})
	return bucket, err
}

type clients []jetstream.KeyValue

// run makes numbered requests from all clients in a closed loop, while more returns true. It returns their rate.
func (c clients) run(
	more func(i int64, took time.Duration) bool, request func(b jetstream.KeyValue, i int64) error,
) (perSecond float64, err error) {
	var claimed, done atomic.Int64
	var wg sync.WaitGroup
	errs, began := make([]error, len(c)), time.Now()
	for n, bucket := range c {
		wg.Go(func() {
			for i := claimed.Add(1) - 1; errs[n] == nil && more(i, time.Since(began)); i = claimed.Add(1) - 1 {
				errs[n] = request(bucket, i)
				done.Add(1)
			}
		})
	}
	wg.Wait()
	return float64(done.Load()) / time.Since(began).Seconds(), errors.Join(errs...)
}
