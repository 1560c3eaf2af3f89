//go:build snapshotbench

// Without the tag, every change of the state machine would make `make check` run the engine's tests.

package engine_test

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

var (
	dataMB     = flag.Int("snapshot.mb", 100, "megabytes of values in BenchmarkSnapshot")
	valueBytes = flag.Int("snapshot.value", 4096, "bytes of each value")
	dataDir    = flag.String("snapshot.dir", "", "directory that keeps the data set for later runs")
	inCgroup   = flag.Bool("snapshot.child", false, "set by the benchmark for the process that it measures")
)

var servers = raft.Configuration{Servers: []raft.Server{{ID: "s", Address: "127.0.0.1:1"}}}

// BenchmarkSnapshot gives the figures of docs/design/storage.md. Each half of a snapshot's transfer
// runs once, under writes, in a process of its own in a cgroup of 512 MiB. That needs root.
func BenchmarkSnapshot(b *testing.B) {
	set := dataSet(cmp.Or(*dataDir, b.TempDir()))
	if _, err := os.Stat(set.path("contents")); err != nil {
		set.generate(b)
	}
	run := func(name string, half func(*testing.B)) {
		if !*inCgroup {
			half = set.runInCgroup
		}
		b.Run(name, half)
	}
	run("export", func(b *testing.B) {
		set.send(b, engine.Config{}, func(r *engine.Reader) exporter { return r })
	})
	run("backup", func(b *testing.B) {
		var cfg engine.Config
		engine.ForBackup(&cfg)
		set.send(b, cfg, func(r *engine.Reader) exporter { return &engine.BackupExport{Reader: r} })
	})
	run("install", set.install)
}

type exporter interface {
	Export(func(engine.Record) error) error
}

// dataSet is a directory with the state of a node, its snapshot, and a description of their contents.
type dataSet string

type contents struct {
	Label snapshot.Label
	Keys  [][]byte // a sample of the engine's keys
}

func (d dataSet) path(name string) string { return filepath.Join(string(d), name) }

func (d dataSet) contents(b *testing.B) (c contents) {
	text, err := os.ReadFile(d.path("contents"))
	check.Must(b, err, json.Unmarshal(text, &c))
	return c
}

// randomItems is a kv.Backup with random values.
type randomItems struct {
	random rand.ChaCha8
	entry  kv.BackupEntry
	n      int
}

func (*randomItems) Header() kv.BackupHeader  { return kv.BackupHeader{Revision: 2} }
func (r *randomItems) Entry() *kv.BackupEntry { return &r.entry }
func (*randomItems) Err() error               { return nil }
func (*randomItems) Close()                   {}

func (r *randomItems) Next() bool {
	r.n++
	key, value := fmt.Sprintf("key/%012d", r.n), make([]byte, *valueBytes)
	r.random.Read(value)
	r.entry.Item = kv.Item{Key: key, Value: value, Version: 1, CreateRevision: 2, ModRevision: 2}
	return r.n*len(value) <= *dataMB*1e6
}

func openMachine(b *testing.B, dir string, cfg engine.Config) (*snapshot.Store, *fsm.FSM) {
	fatal := func(err error) { b.Error(err) }
	cfg.GCEnabled = true
	store, err := snapshot.OpenStore(snapshot.StoreConfig{Dir: dir, Engine: cfg, OnFatal: fatal})
	check.Must(b, err)
	b.Cleanup(func() { check.Must(b, store.Close()) })
	machine, err := fsm.Open(fsm.Config{Store: store, Logger: slog.New(slog.DiscardHandler), OnFatal: fatal})
	check.Must(b, err)
	return store, machine
}

func (d dataSet) generate(b *testing.B) {
	check.Must(b, os.MkdirAll(string(d), 0o700))
	store, machine := openMachine(b, d.path("state"), engine.Config{})
	check.Must(b, machine.Import(b.Context(), &randomItems{random: *rand.NewChaCha8([32]byte{})}))
	machine.ApplyBatch([]fsm.Log{{Index: 1, Term: 1, Configuration: true, Data: raft.EncodeConfiguration(servers)}})
	label, r, err := machine.Capture()
	check.Must(b, err)
	r.Extend(time.Hour)
	file, err := os.Create(d.path("snapshot"))
	check.Must(b, err)
	sample := &sampler{from: r}
	_, err = snapshot.WriteStream(file, snapshot.Header{Label: label}, sample)
	r.Close()
	check.Must(b, err, file.Sync(), file.Close(), store.Close())
	text, err := json.Marshal(contents{label, sample.keys})
	check.Must(b, err, os.WriteFile(d.path("contents"), text, 0o600))
}

// sampler notes every thousandth key of an export, beginning after the engine's own.
type sampler struct {
	from exporter
	keys [][]byte
}

func (s *sampler) Export(fn func(engine.Record) error) error {
	n := 0
	return s.from.Export(func(r engine.Record) error {
		if n%1000 == 1 {
			s.keys = append(s.keys, slices.Clone(r.Key))
		}
		n++
		return fn(r)
	})
}

// runInCgroup runs b in a new process, with a cold cache and the memory limit that a node would choose.
func (d dataSet) runInCgroup(b *testing.B) {
	parent := procs.CgroupOf(fmt.Sprint("sett-snapshot", os.Getpid()))
	long.Need(b, "a memory cgroup of its own", parent.Create(), os.ErrPermission, os.ErrNotExist, syscall.EROFS)
	defer parent.Remove()
	cgroup, err := parent.Child("half", 512<<20)
	check.Must(b, err)
	dbdir.DropCached(string(d))
	cmd := procs.Command("sh", "-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, string(cgroup), os.Args[0],
		"-test.run=^$", "-test.bench="+b.Name()+"$", "-test.benchtime=1x", "-snapshot.child", "-snapshot.dir="+string(d))
	cmd.Env = append(cmd.Env, "GOMEMLIMIT=384MiB", "TMPDIR="+b.TempDir())
	out, err := cmd.CombinedOutput()
	if err != nil {
		b.Fatalf("%v: %s", err, out)
	}
	b.Logf("%s", regexp.MustCompile(`figures: .*`).Find(out))
}

// send does the work of a leader: it verifies the content, counts the stream, and writes it.
func (d dataSet) send(b *testing.B, cfg engine.Config, exporterOf func(*engine.Reader) exporter) {
	store, machine := openMachine(b, d.path("state"), cfg)
	r, err := store.Engine().Read()
	check.Must(b, err)
	defer r.Close()
	r.Extend(time.Hour)
	header, src := snapshot.Header{Label: d.contents(b).Label}, exporterOf(r)
	d.measure(b, store.Engine(), func(done func(string, error)) {
		done("verify", machine.VerifyContent(b.Context(), r))
		_, err := snapshot.WriteStream(nil, header, src)
		done("count", err)
		_, err = snapshot.WriteStream(io.Discard, header, src)
		done("stream", err)
	})
}

// install does the work of a follower: it fills a new generation, opens it and verifies it.
func (d dataSet) install(b *testing.B) {
	store, _ := openMachine(b, b.TempDir(), engine.Config{})
	file, err := os.Open(d.path("snapshot"))
	check.Must(b, err)
	defer file.Close()
	l := d.contents(b).Label
	sink, err := store.Raft().Create(raft.SnapshotVersionMax, l.Index, l.Term, servers, l.ConfigurationIndex, nil)
	check.Must(b, err)
	d.measure(b, store.Engine(), func(done func(string, error)) {
		_, err := io.Copy(sink, file)
		done("fill", err)
		done("verify", sink.Close())
	})
}

// measure runs work while e takes writes, and prints the figures. work calls done after each of its steps.
func (d dataSet) measure(b *testing.B, e *engine.Engine, work func(done func(step string, err error))) {
	var writer sync.WaitGroup
	defer writer.Wait()
	ctx, cancel := context.WithCancel(b.Context())
	defer cancel()
	records := d.sample(b, e)
	writer.Go(func() {
		if err := overwrite(ctx, e, records); err != nil {
			b.Error(err)
		}
	})
	began, cpu, steps := time.Now(), cpuSeconds(b), ""
	last := began
	work(func(step string, err error) {
		check.Must(b, err)
		steps += fmt.Sprintf(" %s %.1f s,", step, time.Since(last).Seconds())
		last = time.Now()
	})
	fmt.Printf("figures: %.1f s:%s CPU %.1f s, peak %s KiB resident, %d commits, load %s\n",
		last.Sub(began).Seconds(), steps, cpuSeconds(b)-cpu, find(b, "/proc/self/status", `VmHWM:\s*(\d+)`),
		e.Stats().Commits, find(b, "/proc/loadavg", `(\S+)`))
}

// sample returns the sampled keys with their values in e, so that writing them leaves the data set valid. Keys that e
// lacks get a value of 4 KiB.
func (d dataSet) sample(b *testing.B, e *engine.Engine) (records []engine.Record) {
	r, err := e.Read()
	check.Must(b, err)
	defer r.Close()
	other := make([]byte, 4096)
	rand.NewChaCha8([32]byte{1}).Read(other)
	for _, key := range d.contents(b).Keys {
		value, found, err := r.Get(key)
		check.Must(b, err)
		if !found {
			value = other
		}
		records = append(records, engine.Record{Key: key, Value: value})
	}
	return records
}

// overwrite commits ten of the records every 10 ms, until ctx ends.
func overwrite(ctx context.Context, e *engine.Engine, records []engine.Record) error {
	random := rand.New(rand.NewPCG(1, 1))
	for wait.For(ctx, wait.UntilTick(10*time.Millisecond)) {
		w, err := e.Begin()
		if err != nil {
			return err
		}
		for range 10 {
			r := records[random.IntN(len(records))]
			w.Set(r.Key, r.Value)
		}
		if err := w.Commit(e.State()); err != nil {
			return err
		}
	}
	return nil
}

func cpuSeconds(b *testing.B) float64 {
	var usage syscall.Rusage
	check.Must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano()).Seconds()
}

// find returns the first group of pattern in a file.
func find(b *testing.B, path, pattern string) []byte {
	text, err := os.ReadFile(path)
	check.Must(b, err)
	return regexp.MustCompile(pattern).FindSubmatch(text)[1]
}
