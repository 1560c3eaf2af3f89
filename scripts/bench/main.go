// Command bench measures clusters of real processes on this machine, with the load generator of `sett bench`. By default it
// prints throughput, latencies and memory of three nodes; `make bench` runs that. With -etcd it measures Sett and etcd in
// alternate rounds and prints the ratios; `make bench-etcd` runs that. With -against it compares two builds of Sett in the same way.
//
// BENCH_ETCD replaces the flags of `make bench-etcd`. -parts chooses what is compared:
//
//	kube     the loads of Kubernetes; -rows chooses loads or single rows, and an unknown name prints the known ones
//	http     Sett through net/http, and etcd through its Go client; each client has its own connection
//	rest     Sett's HTTP API, and etcd's REST gateway
//	go       one instance of each store's Go client, which all goroutines share
//	kv       etcd's Go client against both stores, with a connection for each client
//	queue    the load of package test/jobload, also on NATS
//	nats-kv  Sett's HTTP API, and a bucket of NATS KV with three synced replicas
//	idle     the CPU time of nodes that have keys and no clients
//	memory   a node's memory with many keys and with few. Until the caches are full, it grows with the requests served.
//	cold     gets from data that is larger than the memory
//	copies   a join, a backup, a restore and a rolling restore, with TLS and tokens; -copy-keys sets their size
//	waits    the same join and rolling restore with almost no data, and the start of a single node
//
// Ctrl-C prints the table of the finished rounds. To see where the time of a row goes, take a profile from debug-addr
// while `sett bench --workload kubernetes --rows ROW` runs.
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
	"github.com/settkv/sett/cmd/sett/bench"
	"github.com/settkv/sett/test/nocloud"
)

type options struct {
	sett, etcd, against     string
	settFlags, againstFlags string
	nats, etcdutl           string
	nodeMemoryMiB           int
	duration                time.Duration
	valueBytes, keys        int
	clients                 []int
	// ownClients is true if -clients was given. It then replaces the numbers of the rows.
	ownClients bool

	rounds      int
	parts, rows []string
	chart       string
	scale       float64
	nodes       int
	roundTrip   time.Duration
	memoryKeys  int
	copyKeys    int
	memorySpan  time.Duration
	far, tails  bool
	together    bool

	bigCluster                  time.Duration
	pods, rate                  int
	restartKeys, dataKeys, disk int
	big                         bigOptions
	secure                      bool
	tuning                      string
}

func main() {
	nocloud.Isolate()
	var o options
	var clients string
	flag.StringVar(&o.sett, "sett", "bin/sett", "path of the sett binary")
	flag.DurationVar(&o.duration, "duration", 10*time.Second, "length of each measurement")
	flag.IntVar(&o.valueBytes, "value-size", 256, "bytes of a value")
	flag.IntVar(&o.keys, "keys", 20_000, "keys to choose from")
	flag.StringVar(&clients, "clients", "1,64", "numbers of concurrent clients; each is measured on its own")
	flag.StringVar(&o.etcd, "etcd", "", "compare with etcd; the path of its binary")
	flag.StringVar(&o.nats, "nats", "", "the binary of scripts/bench/nats, for the parts queue and nats-kv")
	flag.StringVar(&o.etcdutl, "etcdutl", "etcdutl", "the binary of etcdutl, for the parts copies and waits")
	flag.StringVar(&o.against, "against", "", "compare with another sett binary instead of etcd")
	flag.StringVar(&o.settFlags, "sett-flags", "", "more flags for sett serve, separated by spaces")
	flag.StringVar(&o.againstFlags, "against-flags", "", "the same for the binary of -against")
	flag.BoolVar(&o.together, "together", false, "with -against: load both builds at once, so that both meet the same "+
		"noise; for the rates and latencies of the parts kube, http, rest, go, kv and queue")
	partNames := flag.String("parts", defaultParts, "with -etcd or -against: the parts to run, out of "+strings.Join(allParts(), ", ")+"; http stands for all that begin with http-, and so on")
	flag.StringVar(&o.chart, "chart", "", "with -etcd or -against: draw the ratios into this SVG file")
	flag.Func("rows", "the loads and rows of the part kube, as for sett bench (default all but big)", func(text string) error {
		o.rows = strings.Split(text, ",")
		_, err := bench.KubeLoads(o.rows)
		return err
	})
	flag.Float64Var(&o.scale, "scale", 1, "multiplies the keys, watchers, waiters and leases of the part kube")
	flag.DurationVar(&o.roundTrip, "round-trip", 30*time.Millisecond, "between the nodes, in the load link of the part kube")
	flag.IntVar(&o.nodes, "nodes", 3, "nodes of the parts kube, http, go, kv, queue and memory, and of -big-cluster")
	flag.BoolVar(&o.far, "far", false, "with -etcd or -against: run each load at one follower, with -round-trip")
	flag.BoolVar(&o.tails, "p99", false, "with -etcd or -against: run each row that has a p99 for the 30 s that it needs")
	flag.DurationVar(&o.bigCluster, "big-cluster", 0, "measure only the big cluster for this time: on Sett, and then on the store of -etcd or -against")
	flag.IntVar(&o.pods, "pods", 150_000, "with -big-cluster: pods of 10 to 20 KB")
	flag.IntVar(&o.rate, "rate", 1000, "with -big-cluster, -replace or -overwrite: updates a second")
	flag.IntVar(&o.memoryKeys, "memory-keys", 1_000_000, "keys of the part memory")
	flag.IntVar(&o.copyKeys, "copy-keys", 250_000, "keys of the part copies, with values of 256 bytes and of 4 KiB")
	flag.DurationVar(&o.memorySpan, "memory-duration", 15*time.Second, "least length of a load of the part memory")
	flag.IntVar(&o.rounds, "rounds", 3, "number of rounds for each side of a comparison")
	flag.IntVar(&o.nodeMemoryMiB, "node-memory", 0, "MiB of a control group for each node of -sett, which needs root; -big has -memory instead")
	flag.IntVar(&o.restartKeys, "restart", 0, "measure only the restart after kill -9, with this many keys")
	flag.IntVar(&o.dataKeys, "data", 0, "measure only operations on much data, with this many keys: loads, streams, expiry")
	flag.BoolVar(&o.secure, "secure", false, "compare a cluster with secret, TLS and tokens with one without, in alternate rounds")
	o.big.declare()
	flag.IntVar(&o.disk, "disk", 0, "measure only disk use while this many megabytes are put, overwritten and deleted")
	flag.StringVar(&o.tuning, "tuning", "", "measure only one node with each of these settings: lines of flags of sett serve, separated by |; the first line, usually empty, is the base")
	flag.Parse()
	if flag.NArg() > 0 || min(o.rounds, o.keys, o.memoryKeys, o.copyKeys, o.nodes, o.pods, o.rate, o.big.valueBytes) < 1 ||
		o.scale <= 0 || o.duration <= 0 || o.valueBytes < 0 {
		fmt.Fprintln(os.Stderr, "bench: want only flags, and positive numbers; -h lists the flags")
		os.Exit(2)
	}
	flag.Visit(func(f *flag.Flag) { o.ownClients = o.ownClients || f.Name == "clients" })
	o.parts = strings.Split(*partNames, ",")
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
	return store{name: "Sett", path: o.sett, flags: strings.Fields(o.settFlags), memoryMiB: o.nodeMemoryMiB}
}

// stores returns Sett and the store that it is compared with, whose path is empty if there is none.
func (o options) stores() [2]store {
	stores := [2]store{o.store(), {name: "etcd", path: o.etcd, isEtcd: true}}
	if o.against != "" {
		stores[1] = store{name: "other", path: o.against, flags: strings.Fields(o.againstFlags)}
	}
	if o.far {
		for i := range stores {
			stores[i].roundTrip, stores[i].atFollower = o.roundTrip, true
		}
	}
	return stores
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
		{o.bigCluster > 0, measureBigCluster},
		{o.bigCluster <= 0 && o.stores()[1].path != "", measureParts}, // parts.go has its table
		{o.secure, measureSecure},
		{o.big.gigabytes != 0 || o.big.catchUp != 0, measureBig},
		{o.big.replace > 0, measureReplace},
		{o.big.overwrite > 0, measureOverwrites},
		{o.tuning != "", measureTuning},
		{o.dataKeys > 0, onThreeNodes(site.measureData)},
		{o.disk > 0, onThreeNodes(site.measureDisk)},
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
