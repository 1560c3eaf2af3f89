package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/bench"
	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/cmd/sett/daemon"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv"
)

const (
	maxBenchClients = 10_000
	maxBenchRate    = 100_000_000
	// maxBenchFlightBytes bounds the values that all clients hold at once.
	maxBenchFlightBytes = 1 << 30
)

type benchFlags struct {
	bench.Load
	api        bench.API
	valueBytes uint64
	user       string
	rate       int

	workload, rows string
	scale          float64
	compact        bool
}

func (a *app) benchCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "bench",
		Short: "Measure throughput and latency of Sett or etcd",
		Long: `Put and get random keys, and print throughput and latencies.

  sett bench --mix put=20,get=80 --clients 64
  sett bench --api go --mix get --clients 256
  sett bench --rate 2000 --duration 1m --output json
  sett bench --api etcd --endpoints http://etcd1:2379,http://etcd2:2379

The keys begin with --prefix and a random name, so no other key is touched. They
are created first and deleted at the end, also after Ctrl-C. Their history takes
space until it is compacted. A token needs read, write and delete for the prefix.

--api chooses the client:

  http         HTTP/1.1 with Go's standard client, a connection for each client
  http-bare    the same with less CPU in the client, and without a proxy
  go           Sett's Go client; calls share connections and requests
  etcd         etcd's Go client, a connection for each client
  etcd-shared  etcd's Go client, one connection to each endpoint

The last two work with etcd, and with the etcd-addr of Sett.

Without --rate, each client waits for a response and then sends its next request
(closed loop). With --rate, requests are due at fixed times (open loop), and a
latency counts from that time. It includes the wait for a free client, and up to
a millisecond by which timers are late. Requests that still wait --timeout after
the end are reported as unsent.

Throughput and latencies cover the requests that succeeded. If any failed or
are unsent, the exit code is 1. --timeout limits each request.` + kubeBenchHelp,
		Args: cobra.NoArgs,
	}
	f := benchFlags{Load: bench.Load{Prefix: "sett-bench/", Clients: 16, Keys: 10_000}}
	fs := cmd.Flags()
	fs.Var(parsed(&f.api, string(bench.HTTP), bench.ParseAPI), "api",
		"the client: http, http-bare, go, etcd or etcd-shared")
	fs.Var(parsed(&f.Mix, "put=50,get=50", bench.ParseMix), "mix", "the weights of the operations put and get")
	fs.Var(between(&f.Clients, 1, maxBenchClients), "clients", "number of concurrent clients")
	fs.Var(parsed(&f.valueBytes, "256", config.ParseSize), "value-size", "size of a value, such as 256 or 4KiB")
	fs.Var(between(&f.Keys, 1, bench.MaxKeys), "keys", "number of keys")
	fs.Var(parsed(&f.Duration, "10s", positive), "duration", "how long to measure")
	fs.Var(between(&f.rate, 0, maxBenchRate), "rate", "requests a second of all clients together; 0 is a closed loop")
	fs.Var(parsed(&f.Consistency, "linearizable", consistency), "consistency",
		"of gets: linearizable, leader or stale (etcd's serializable)")
	fs.Var((*nonEmpty)(&f.Prefix), "prefix", "the start of all keys")
	fs.Var((*nonEmpty)(&f.user), "user", "log in to etcd as this user, with the token as the password")
	fs.StringVar(&f.workload, "workload", "random", "random (puts and gets) or kubernetes")
	fs.Var((*nonEmpty)(&f.rows), "rows", "kubernetes: the loads and rows to run, with commas (default all but big)")
	fs.Float64Var(&f.scale, "scale", 1, "kubernetes: multiplies the numbers of keys, watchers, waiters and leases")
	fs.BoolVar(&f.compact, "compact", false, "kubernetes: allow compactions, which discard the history of the whole store")
	conn := a.connectionFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		kubernetes, err := f.isKubernetes(fs)
		if err != nil {
			return err
		}
		chosenBy := "--api " + string(f.api)
		if kubernetes {
			f.api, chosenBy = bench.Etcd, "--workload kubernetes"
		}
		if limit := min(maxInputBytes, maxBenchFlightBytes/f.Clients); f.valueBytes > uint64(limit) {
			return usagef("bad value for --value-size: want at most %d bytes with %d clients", limit, f.Clients)
		}
		l := f.Load
		l.Prefix += strings.ToLower(rand.Text()[:10]) + "-"
		l.Rate, l.ValueBytes = float64(f.rate), int(f.valueBytes)
		t, err := f.target(conn, l, chosenBy)
		if err != nil {
			return err
		}
		var kube bench.KubeConfig
		if kubernetes {
			if kube, err = f.kubeConfig(fs, t, l); err != nil {
				return err
			}
		}
		daemon.CatchHangups() // the keys must be deleted also if the terminal or the reader of the output has gone
		ctx, cancel := daemon.WhileTerminal(cmd.Context())
		defer cancel()
		ctx, stop := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM)
		defer stop()
		context.AfterFunc(ctx, stop) // a second signal ends the process without waiting for the cleanup
		if err := checkBenchAccess(ctx, t, l); err != nil {
			return err
		}
		if kubernetes {
			return runKubeBench(ctx, conn, kube)
		}
		return runBench(ctx, conn, t, l)
	}
	return cmd
}

// target returns the cluster and the client. chosenBy is the flag that has chosen the client.
func (f benchFlags) target(conn *connection, l bench.Load, chosenBy string) (t bench.Target, err error) {
	cl, err := conn.dial() // checks the flags
	if err != nil {
		return t, err
	}
	defer cl.Close()
	t = bench.Target{Endpoints: conn.endpoints, Token: conn.token, User: f.user, TLS: conn.trust, Timeout: conn.limit}
	t.API = f.api
	switch {
	case t.API.IsEtcd() && l.Consistency == kv.Leader:
		return t, usagef("etcd's API has no --consistency leader: use linearizable or stale")
	case t.API.IsEtcd() && t.Endpoints[0] == client.DefaultEndpoint && !conn.cmd.Flags().Changed("endpoints"):
		return t, usagef("%s needs the addresses of etcd's API, as in --endpoints http://127.0.0.1:2379", chosenBy)
	case f.user != "" && (!t.API.IsEtcd() || t.Token == ""):
		return t, usagef("--user needs --api etcd or etcd-shared, and the password as the token")
	}
	return t, nil
}

func checkBenchAccess(ctx context.Context, t bench.Target, l bench.Load) error {
	if err := bench.Check(ctx, t, l); err != nil {
		return err
	}
	// No key exists yet. This finds a missing permission before it can leave keys behind.
	if err := bench.Clean(context.WithoutCancel(ctx), t, l, 1); err != nil {
		return fmt.Errorf("check that the keys can be deleted afterwards: %w", err)
	}
	return nil
}

// runBench creates the keys, measures, prints the result and deletes the keys.
func runBench(ctx context.Context, conn *connection, t bench.Target, l bench.Load) (err error) {
	show := conn.app.showStatus
	show(fmt.Sprintf("creating %d keys", l.Keys))
	sent, err := bench.Fill(ctx, t, l)
	defer func() {
		show("deleting the keys")
		cleanErr := bench.Clean(context.WithoutCancel(ctx), t, l, sent)
		show("")
		if cleanErr != nil {
			err = errors.Join(err, fmt.Errorf("keys with the prefix %q may be left, because their delete failed: %s", l.Prefix, cli.Line(cleanErr)))
		}
	}()
	if ctx.Err() != nil {
		return errors.New("interrupted before the measurement began")
	}
	if err != nil {
		return fmt.Errorf("create the keys: %w", err)
	}
	var last bench.Progress
	l.Progress = func(p bench.Progress) {
		perSecond := float64(p.Count-last.Count) / max(p.Elapsed-last.Elapsed, 1).Seconds()
		elapsed := p.Elapsed.Round(time.Second)
		show(fmt.Sprintf("%v of %v, %.0f ops/s, %d errors", elapsed, l.Duration, perSecond, p.Errors))
		last = p
	}
	r, err := bench.Run(ctx, t, l)
	if err != nil {
		return err
	}
	show("")
	if err := printBench(conn, t, l, r); err != nil {
		return err
	}
	switch {
	case r.Errors > 0:
		return fmt.Errorf("%d of %d requests failed; the first: %s", r.Errors, r.Errors+r.Count, cli.Line(r.FirstError))
	case ctx.Err() != nil:
		return errors.New("interrupted; the figures cover the time until then")
	case r.Unsent > 0:
		return fmt.Errorf("%d requests were never sent, so the latencies are too low; lower --rate or raise --clients",
			r.Unsent)
	}
	return nil
}

// benchOutput is the JSON output of sett bench.
type benchOutput struct {
	API         bench.API `json:"api"`
	Mix         string    `json:"mix"`
	Clients     int       `json:"clients"`
	Keys        int       `json:"keys"`
	ValueBytes  int       `json:"value_bytes"`
	Consistency string    `json:"consistency"`
	Rate        float64   `json:"rate"`
	Seconds     float64   `json:"duration_s"`
	benchStats
	Unsent     int64                 `json:"unsent"`
	FirstError string                `json:"first_error,omitempty"`
	Operations map[string]benchStats `json:"operations"`
}

type benchStats struct {
	Count     int64   `json:"ops"`
	Errors    int64   `json:"errors"`
	PerSecond float64 `json:"ops_per_second"`
	Mean      float64 `json:"mean_ms"`
	P50       float64 `json:"p50_ms"`
	P90       float64 `json:"p90_ms"`
	P99       float64 `json:"p99_ms"`
	P999      float64 `json:"p999_ms"`
	Max       float64 `json:"max_ms"`
}

func newBenchStats(s bench.Stats) benchStats {
	ms := func(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
	return benchStats{s.Count, s.Errors, math.Round(s.PerSecond*10) / 10, ms(s.Mean), ms(s.P50), ms(s.P90), ms(s.P99), ms(s.P999), ms(s.Max)}
}

func (s benchStats) row(name string) []string {
	row := []string{name, strconv.FormatInt(s.Count, 10), strconv.FormatInt(s.Errors, 10), fmt.Sprintf("%.0f", s.PerSecond)}
	for _, ms := range []float64{s.Mean, s.P50, s.P90, s.P99, s.P999, s.Max} {
		cell := ""
		if s.Count > 0 {
			cell = fmt.Sprintf("%.2fms", ms)
		}
		row = append(row, cell)
	}
	return row
}

func printBench(conn *connection, t bench.Target, l bench.Load, r bench.Result) error {
	out := benchOutput{
		API: t.API, Mix: l.Mix.String(), Clients: l.Clients, Keys: l.Keys, ValueBytes: l.ValueBytes, Consistency: l.Consistency.String(), Rate: l.Rate,
		Seconds: float64(r.Took.Milliseconds()) / 1000, benchStats: newBenchStats(r.Stats), Unsent: r.Unsent, Operations: map[string]benchStats{},
	}
	if r.FirstError != nil {
		out.FirstError = cli.Line(r.FirstError)
	}
	rows := [][]string{{"OPERATION", "OPS", "ERRORS", "OPS/S", "MEAN", "P50", "P90", "P99", "P99.9", "MAX"}}
	for op, s := range r.ByOp {
		if l.Mix[op] > 0 {
			name := bench.Op(op).String()
			out.Operations[name] = newBenchStats(s)
			rows = append(rows, out.Operations[name].row(name))
		}
	}
	if len(out.Operations) > 1 {
		rows = append(rows, out.row("all"))
	}
	if conn.output != outputJSON && conn.output != outputRaw {
		loop := "closed loop"
		if l.Rate > 0 {
			loop = fmt.Sprintf("open loop at %.0f ops/s", l.Rate)
		}
		fmt.Fprintf(conn.app.out, "api %s, clients %d, keys %d, value size %d, %s gets, %s, %.1fs\n\n", t.API, l.Clients, l.Keys, l.ValueBytes, l.Consistency, loop, out.Seconds)
	}
	return conn.printTable(out, rows)
}
