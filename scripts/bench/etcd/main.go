// Command etcd is one member of an etcd cluster, for the comparison of `make bench-etcd`.
package main

import (
	"context"
	"flag"
	"fmt"
	"net/url"
	"os"
	"os/signal"
	"syscall"

	"go.etcd.io/etcd/server/v3/embed"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := runNode(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "etcd:", err)
		os.Exit(1)
	}
}

// runNode runs one member until ctx ends. Only names, directories, addresses, the log level and the quota differ from
// etcd's defaults. Writes are synced to disk.
func runNode(ctx context.Context, args []string) error {
	cfg := embed.NewConfig()
	flags := flag.NewFlagSet("etcd", flag.ContinueOnError)
	flags.StringVar(&cfg.Name, "name", "", "name of the member")
	flags.StringVar(&cfg.Dir, "data-dir", "", "its directory")
	flags.StringVar(&cfg.InitialCluster, "initial-cluster", "", "name=peer URL of all members, comma separated")
	client := flags.String("client", "", "URL for clients")
	peer := flags.String("peer", "", "URL for the other members")
	if err := flags.Parse(args); err != nil {
		return err
	}
	cfg.LogLevel = "fatal"
	cfg.QuotaBackendBytes = 8 << 30 // the default of 2 GiB is too small for the pods
	for _, u := range []struct {
		text string
		to   []*[]url.URL
	}{
		{*client, []*[]url.URL{&cfg.ListenClientUrls, &cfg.AdvertiseClientUrls}},
		{*peer, []*[]url.URL{&cfg.ListenPeerUrls, &cfg.AdvertisePeerUrls}},
	} {
		parsed, err := url.Parse(u.text)
		if err != nil {
			return err
		}
		for _, to := range u.to {
			*to = []url.URL{*parsed}
		}
	}
	e, err := embed.StartEtcd(cfg)
	if err != nil {
		return fmt.Errorf("start member: %w", err)
	}
	defer e.Close()
	select {
	case err := <-e.Err():
		return err
	case <-ctx.Done():
		return nil
	}
}
