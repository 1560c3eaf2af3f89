// Command bench measures clusters of real processes on this machine, with the load generator of `sett bench`. By default it
// prints throughput, latencies and memory of three nodes; `make bench` runs that. With -etcd it measures Sett and etcd in
// alternate rounds and prints the ratios; `make bench-etcd` runs that. With -against it compares two builds of Sett in the same way.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/testing/nocloud"
)

type options struct {
	sett       string
	endpoints  string
	duration   time.Duration
	valueBytes int
	keys       int
	clients    []int
	etcd       string
	rounds     int
	parts      []string
	listKeys   int
	leases     int
	leaseTTL   time.Duration

	// ownClients is true if -clients was given. It then replaces the numbers of the rows and of the chart.
	ownClients                       bool
	against, settFlags, againstFlags string
	chart                            string
	memoryKeys, podMegabytes         int
	rest                             time.Duration

	nodeMemoryMiB int
	restartKeys   int
	dataKeys      int
	steps         string
	flat          float64
	big           bigOptions
	secure        bool
	idle          int
	disk          int
	overwrites    int
	watchers      int
	tuning        string
}

func main() {
	nocloud.Isolate()
	var o options
	var clients string
	flag.StringVar(&o.sett, "sett", "bin/sett", "path of the sett binary")
	flag.StringVar(&o.endpoints, "endpoints", "", "measure a cluster that runs already (comma separated URLs) instead of starting one")
	flag.DurationVar(&o.duration, "duration", 10*time.Second, "length of each measurement")
	flag.IntVar(&o.valueBytes, "value-size", 256, "bytes of a value")
	flag.IntVar(&o.keys, "keys", 20_000, "keys to choose from")
	flag.StringVar(&clients, "clients", "1,64", "numbers of concurrent clients; each is measured on its own")
	flag.StringVar(&o.etcd, "etcd", "", "compare with etcd; path of the binary built from ./etcd")
	flag.StringVar(&o.against, "against", "", "compare with another sett binary instead of etcd")
	flag.StringVar(&o.settFlags, "sett-flags", "", "more flags for sett serve, separated by spaces")
	flag.StringVar(&o.againstFlags, "against-flags", "", "the same for the binary of -against")
	parts := flag.String("parts", defaultParts, "with -etcd or -against: the parts to run, out of "+strings.Join(allParts(), ", ")+"; http stands for all that begin with http-, and so on")
	flag.StringVar(&o.chart, "chart", "bin/bench-etcd.svg", "the file that the part chart writes")
	flag.IntVar(&o.memoryKeys, "memory-keys", 1_000_000, "keys of the part memory")
	flag.IntVar(&o.podMegabytes, "pods", 2000, "megabytes of pods of the part disk")
	flag.DurationVar(&o.rest, "rest", 35*time.Second, "how long the part disk waits before it measures; etcd deletes old log files every 30 s")
	flag.IntVar(&o.listKeys, "list-keys", 150_000, "with -etcd: keys of the paged list")
	flag.IntVar(&o.leases, "leases", 100_000, "with -etcd: number of leases")
	flag.DurationVar(&o.leaseTTL, "lease-ttl", 30*time.Second, "with -etcd: their time to live; clients renew after a third of it")
	flag.IntVar(&o.rounds, "rounds", 3, "number of rounds for each side of a comparison")
	flag.IntVar(&o.nodeMemoryMiB, "node-memory", 0, "MiB of a control group for each node of -sett, which needs root; -big has -memory instead")
	flag.IntVar(&o.restartKeys, "restart", 0, "measure only the restart after kill -9, with this many keys")
	flag.IntVar(&o.dataKeys, "data", 0, "measure only operations on much data, with this many keys: loads, streams, pages, watches, expiry")
	flag.StringVar(&o.steps, "steps", "load,stream,pages,watched,expiry", "with -data: the operations to measure")
	flag.Float64Var(&o.flat, "flat", 0, "measure only memory while this many gigabytes are streamed in and out")
	flag.BoolVar(&o.secure, "secure", false, "compare a cluster with secret, TLS and tokens with one without, in alternate rounds")
	o.big.declare()
	flag.IntVar(&o.disk, "disk", 0, "measure only disk use while this many megabytes are put, overwritten and deleted")
	flag.IntVar(&o.overwrites, "overwrites", 0, "with -disk: only overwrite the data this many times, with a retention of 10 s")
	flag.IntVar(&o.idle, "idle", 0, "measure only the cost of this many idle watchers")
	flag.StringVar(&o.tuning, "tuning", "", "measure only one node with each of these settings: lines of flags of sett serve, separated by |; the first line, usually empty, is the base")
	flag.IntVar(&o.watchers, "watchers", 1000, "with -data or -etcd: number of watchers during writes")
	flag.Parse()
	if flag.NArg() > 0 || min(o.rounds, o.keys, o.memoryKeys, o.podMegabytes, o.listKeys, o.watchers) < 1 || o.duration <= 0 || o.valueBytes < 0 {
		fmt.Fprintln(os.Stderr, "bench: want only flags, and positive numbers; -h lists the flags")
		os.Exit(2)
	}
	flag.Visit(func(f *flag.Flag) { o.ownClients = o.ownClients || f.Name == "clients" })
	o.parts = strings.Split(*parts, ",")
	for _, text := range strings.Split(clients, ",") {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 {
			fmt.Fprintf(os.Stderr, "bench: --clients %q: want positive numbers\n", clients)
			os.Exit(2)
		}
		o.clients = append(o.clients, n)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, o); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// store returns the Sett that is measured.
func (o options) store() store {
	return store{name: "sett", path: o.sett, flags: strings.Fields(o.settFlags), memoryMiB: o.nodeMemoryMiB}
}

// scenario is a measurement that flags choose.
type scenario struct {
	chosen  bool
	measure func(context.Context, options) error
}

// run runs the scenario that the options choose.
func run(ctx context.Context, o options) error {
	chosen := slices.DeleteFunc([]scenario{
		{o.restartKeys > 0, measureRestart},
		{o.etcd != "" || o.against != "", measureParts}, // parts.go has its table
		{o.secure, measureSecure},
		{o.big.gigabytes != 0 || o.big.catchUp != 0, measureBig},
		{o.tuning != "", measureTuning},
		{o.dataKeys > 0, onThreeNodes(site.measureData)},
		{o.flat > 0, onThreeNodes(site.measureFlat)},
		{o.disk > 0 && o.overwrites > 0, onThreeNodes(site.measureOverwrites)},
		{o.disk > 0 && o.overwrites <= 0, onThreeNodes(site.measureDisk)},
		{o.idle > 0, onThreeNodes(site.measureIdle)},
	}, func(s scenario) bool { return !s.chosen })
	switch len(chosen) {
	case 0:
		return onThreeNodes(site.measureAlone)(ctx, o)
	case 1:
		return chosen[0].measure(ctx, o)
	}
	return fmt.Errorf("the flags choose %d measurements; run one at a time", len(chosen))
}

// site is the one cluster of a scenario that compares nothing.
type site struct {
	options
	urls  []string
	nodes []*client.Client // a client of each
	pids  []int            // none with -endpoints
}

// onThreeNodes returns a scenario that measures a new cluster, or that of -endpoints.
func onThreeNodes(measure func(site, context.Context) error) func(context.Context, options) error {
	return func(ctx context.Context, o options) error {
		s := site{options: o, urls: strings.Split(o.endpoints, ",")}
		if o.endpoints == "" {
			three := o.store()
			three.profiled = true
			c, err := three.start(ctx, 3)
			if err != nil {
				return err
			}
			defer c.stop()
			s.urls, s.pids = c.urls(), c.pids()
			printMemory("empty store", s.pids)
		}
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
