// Command smoke sends the requests of scripts/compose-smoke.sh and checks the responses. So the script needs neither curl
// nor jq. It uses the authorities of SETT_CACERT and the token SETT_TOKEN.
package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/procs"
)

const usage = `usage: smoke [flags] COMMAND URL…
  ports            print -n free ports, and keep other tests off them until standard input ends
  true             ignore the arguments and succeed
  ready            wait until every node is ready
  leader           wait for a leader other than -not and print its id
  voters           wait until the cluster has exactly -n members, all alive voters
  everywhere       write through each node, read through all nodes
  load             write until SIGTERM, recording every outcome in -file
  progress         wait until -file has -n more acknowledged writes
  steady           write and read with the Go client until SIGTERM; no call may fail
  verify           compare every node with -file, and the digests of all nodes
`

type options struct {
	file, not string
	n, rate   int
	timeout   time.Duration
	urls      []string
}

func main() {
	var o options
	flag.StringVar(&o.file, "file", "", "file with the recorded outcomes")
	flag.StringVar(&o.not, "not", "", "id of the old leader")
	flag.IntVar(&o.n, "n", 0, "number of ports, voters or writes")
	flag.IntVar(&o.rate, "rate", 200, "operations per second")
	flag.DurationVar(&o.timeout, "timeout", 3*time.Minute, "how long to wait")
	flag.Usage = func() {
		fmt.Fprint(os.Stderr, usage)
		flag.PrintDefaults()
	}
	flag.Parse()
	if flag.NArg() == 0 {
		flag.Usage()
		os.Exit(2)
	}
	o.urls = flag.Args()[1:]
	if err := run(flag.Arg(0), o); err != nil {
		fmt.Fprintf(os.Stderr, "smoke %s: %v\n", flag.Arg(0), err)
		os.Exit(1)
	}
}

func run(command string, o options) error {
	ctx, cancel := context.WithTimeout(context.Background(), o.timeout)
	defer cancel()
	switch command {
	case "ports":
		addrs, err := procs.FreeAddrs(o.n)
		if err != nil {
			return err
		}
		for _, addr := range addrs {
			fmt.Println(procs.Port(addr))
		}
		_, err = io.Copy(io.Discard, os.Stdin)
		return err
	case "true":
		return nil
	case "ready":
		return blackbox.AwaitReady(ctx, o.urls...)
	case "leader":
		leader, err := blackbox.AwaitLeader(ctx, o.urls, o.not)
		if err == nil {
			fmt.Println(leader)
		}
		return err
	case "voters":
		_, err := blackbox.AwaitVoters(ctx, o.urls, o.n)
		return err
	case "everywhere":
		return everywhere(ctx, o)
	case "load":
		return load(o)
	case "progress":
		return progress(ctx, o)
	case "steady":
		return steady(o)
	case "verify":
		return verify(ctx, o)
	}
	return fmt.Errorf("there is no such command\n%s", usage)
}

// everywhere writes one key through each node and reads it through all nodes.
func everywhere(ctx context.Context, o options) error {
	for i, through := range o.urls {
		key := fmt.Sprintf("/v1/kv/everywhere/%d?timeout=1m", i)
		a, err := blackbox.Send(ctx, http.MethodPut, through+key, through)
		if err != nil {
			return err
		}
		if a.Status != http.StatusCreated {
			return fmt.Errorf("put through %s: %v", through, a)
		}
		for _, at := range o.urls {
			got, err := blackbox.Call(ctx, http.MethodGet, at+key, "")
			if err != nil {
				return err
			}
			if !bytes.Equal(got, []byte(through)) {
				return fmt.Errorf("%s: %q, written through %s", at+key, got, through)
			}
		}
	}
	return nil
}

func load(o options) error {
	f, err := os.Create(o.file)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	ledger := blackbox.NewLedger(f)
	blackbox.Load{Endpoints: o.urls, Ledger: ledger, Prefix: "smoke", Rate: o.rate}.Run(ctx)
	fmt.Printf("load: %s\n", ledger.Counts())
	return f.Close()
}

func progress(ctx context.Context, o options) error {
	start, err := ackedLines(o.file)
	if err != nil {
		return err
	}
	return blackbox.Await(ctx, fmt.Sprintf("%d more acknowledged writes", o.n), func(context.Context) error {
		now, err := ackedLines(o.file)
		if err == nil && now < start+o.n {
			err = fmt.Errorf("there are %d", now-start)
		}
		return err
	})
}

func ackedLines(file string) (int, error) {
	text, err := os.ReadFile(file)
	return strings.Count("\n"+string(text), "\nA "), err
}

func verify(ctx context.Context, o options) error {
	f, err := os.Open(o.file)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // opened for reading only
	ledger, err := blackbox.ReadLedger(f)
	if err != nil {
		return err
	}
	if err := blackbox.Judge(ctx, o.urls, ledger); err != nil {
		return err
	}
	s, err := blackbox.AwaitEqual(ctx, o.urls)
	if err != nil {
		return err
	}
	fmt.Printf("verify: %d keys are as they must be, through each of %d nodes; digest %.16s… at revision %d on all\n",
		len(ledger.Keys()), len(o.urls), s.Digest.Hash, s.Digest.Revision)
	return nil
}

// steady writes and reads with the Go client until SIGTERM. It fails if one of the calls does.
func steady(o options) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	trust, err := blackbox.Trust(os.Getenv("SETT_CACERT"))
	if err != nil {
		return err
	}
	c, err := client.New(client.Config{Endpoints: o.urls, Timeout: o.timeout, TLS: trust, Token: os.Getenv("SETT_TOKEN")})
	if err != nil {
		return err
	}
	defer c.Close()
	tick := time.NewTicker(time.Second / time.Duration(o.rate))
	defer tick.Stop()
	var slowest time.Duration
	calls := 0
	for ; ctx.Err() == nil; calls++ {
		key, began := fmt.Sprintf("steady/%d", calls%100), time.Now()
		if _, err := c.Put(context.Background(), key, []byte("value"), client.WriteOptions{}); err != nil {
			return fmt.Errorf("put, call %d: %w", calls, err)
		}
		if _, _, err := c.Get(context.Background(), key, kv.ReadOptions{}); err != nil && !errors.Is(err, kv.ErrNotFound) { // a restore may come in between
			return fmt.Errorf("get, call %d: %w", calls, err)
		}
		slowest = max(slowest, time.Since(began))
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
	fmt.Printf("steady: %d puts and gets, none failed; the slowest pair took %v\n", calls, slowest.Round(time.Millisecond))
	return nil
}
