package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/settkv/sett/internal/testing/blackbox"
)

// figures are the results of one measurement. `etcd load` prints them as JSON.
type figures struct {
	PerSecond float64       `json:"per_second"`
	P50       time.Duration `json:"p50_ns"`
	P99       time.Duration `json:"p99_ns"`
	Errors    int           `json:"errors"`
	// CPU is the CPU time of all nodes together, for each operation.
	CPU time.Duration `json:"-"`
}

// side is one of two clusters that are compared.
type side struct {
	name string
	run  func(context.Context, operation, int) (figures, error)
}

// comparison measures two clusters in alternate rounds. Other load on the machine then affects both, and each ratio comes
// from neighbouring rounds.
type comparison struct {
	options
	sides [2]side
}

func (c comparison) run(ctx context.Context) error {
	fmt.Printf("3 nodes each, values of %d bytes, %d rounds of %v each in turn, closed loop, clients spread over all nodes\n", c.valueBytes, c.rounds, c.duration)
	fmt.Printf("each line is the median of its rounds; the ratio (%s by %s) is the median of the rounds' ratios; cpu/op is of the nodes alone\n\n", c.sides[0].name, c.sides[1].name)
	// The warm-up of both also writes the keys that the reads need.
	for _, s := range c.sides {
		if _, err := s.run(ctx, put, 64); err != nil {
			return err
		}
	}
	fmt.Printf("%-18s %7s  %-7s %9s %10s %10s %10s %7s\n", "operation", "clients", "", "ops/s", "p50", "p99", "cpu/op", "errors")
	for _, clients := range c.clients {
		for _, op := range []operation{put, getLinearizable} {
			if err := c.compare(ctx, op, clients); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c comparison) compare(ctx context.Context, op operation, clients int) error {
	var all [2][]figures
	for range c.rounds {
		for i, s := range c.sides {
			f, err := s.run(ctx, op, clients)
			if err != nil {
				return err
			}
			all[i] = append(all[i], f)
		}
	}
	for i, s := range c.sides {
		rounds, failed := all[i], 0
		for _, f := range rounds {
			failed += f.Errors
		}
		fmt.Printf("%-18s %7d  %-7s %9.0f %10s %10s %10s %7d\n", op.name, clients, s.name,
			median(rounds, func(f figures) float64 { return f.PerSecond }),
			time.Duration(median(rounds, func(f figures) float64 { return float64(f.P50) })).Round(time.Microsecond),
			time.Duration(median(rounds, func(f figures) float64 { return float64(f.P99) })).Round(time.Microsecond),
			time.Duration(median(rounds, func(f figures) float64 { return float64(f.CPU) })).Round(time.Microsecond), failed)
	}
	fmt.Printf("%26s  ratio   %9s %10s %10s %10s\n\n", "",
		ratios(all[0], all[1], func(f figures) float64 { return f.PerSecond }),
		ratios(all[0], all[1], func(f figures) float64 { return float64(f.P50) }),
		ratios(all[0], all[1], func(f figures) float64 { return float64(f.P99) }),
		ratios(all[0], all[1], func(f figures) float64 { return float64(f.CPU) }))
	return nil
}

func median(rounds []figures, of func(figures) float64) float64 {
	values := make([]float64, len(rounds))
	for i, f := range rounds {
		values[i] = of(f)
	}
	slices.Sort(values)
	return values[len(values)/2]
}

// ratios formats the median of ours divided by theirs over all rounds.
func ratios(ours, theirs []figures, of func(figures) float64) string {
	values := make([]float64, len(ours))
	for i := range ours {
		values[i] = of(ours[i]) / of(theirs[i])
	}
	slices.Sort(values)
	return fmt.Sprintf("%.2f", values[len(values)/2])
}

// settSide measures a cluster of Sett whose nodes are the processes pids.
func settSide(name string, o options, urls []string, pids []int, access *access) side {
	return side{name, func(ctx context.Context, op operation, clients int) (figures, error) {
		before := cpuTime(pids)
		r := measurement{op: op, urls: urls, clients: clients, options: o, access: access}.run(ctx)
		f := figures{PerSecond: r.perSecond(), P50: r.quantile(0.5), P99: r.quantile(0.99), Errors: r.errors}
		f.CPU = (cpuTime(pids) - before) / time.Duration(max(1, len(r.latencies)))
		if len(r.latencies) == 0 {
			return f, errors.Join(ctx.Err(), fmt.Errorf("%s, %s: no request succeeded, %d failed", name, op.name, r.errors))
		}
		return f, ctx.Err()
	}}
}

// etcdSide measures a cluster of etcd.
func etcdSide(o options, etcd *etcdCluster) side {
	return side{"etcd", func(ctx context.Context, op operation, clients int) (figures, error) {
		kind := "put"
		if op == getLinearizable {
			kind = "get"
		}
		before := cpuTime(etcd.pids())
		f, err := etcd.load(ctx, "-op", kind, "-clients", strconv.Itoa(clients), "-duration", o.duration.String(),
			"-value-size", strconv.Itoa(o.valueBytes), "-keys", strconv.Itoa(o.keys))
		if err == nil {
			f.CPU = time.Duration(float64(cpuTime(etcd.pids())-before) / (f.PerSecond * o.duration.Seconds()))
		}
		return f, err
	}}
}

// cpuTime returns the CPU time that the processes have used so far, or 0 without /proc.
func cpuTime(pids []int) time.Duration {
	const tick = 10 * time.Millisecond // USER_HZ is 100 on every Linux
	var sum time.Duration
	for _, pid := range pids {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil {
			continue
		}
		// The name is in parentheses and can contain spaces. User and system time are fields 14 and 15.
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		for _, i := range []int{11, 12} {
			if n, err := strconv.Atoi(fields[i]); err == nil {
				sum += time.Duration(n) * tick
			}
		}
	}
	return sum
}

// etcdCluster is a cluster of three etcd members, each in its own process.
type etcdCluster struct {
	path    string
	data    string
	members []*exec.Cmd
	clients []string // addresses
}

func startEtcd(path string) (*etcdCluster, error) {
	data, err := os.MkdirTemp("", "etcd-bench")
	if err != nil {
		return nil, err
	}
	const nodes = 3
	ports, err := blackbox.FreePorts(2 * nodes)
	if err != nil {
		return nil, err
	}
	address := func(i int) string { return "127.0.0.1:" + strconv.Itoa(ports[i]) }
	e := &etcdCluster{path: path, data: data}
	var all []string
	for i := range nodes {
		all = append(all, fmt.Sprintf("n%d=http://%s", i, address(nodes+i)))
		e.clients = append(e.clients, address(i))
	}
	for i := range nodes {
		name := "n" + strconv.Itoa(i)
		cmd := exec.Command(path, "node", "-name", name, "-data-dir", filepath.Join(data, name), "-initial-cluster", strings.Join(all, ","),
			"-client", "http://"+address(i), "-peer", "http://"+address(nodes+i))
		cmd.Stderr = os.Stderr
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C must reach only this program
		if err := cmd.Start(); err != nil {
			return nil, errors.Join(fmt.Errorf("start %s (make bench-etcd builds it): %w", path, err), e.stop())
		}
		e.members = append(e.members, cmd)
	}
	return e, nil
}

func (e *etcdCluster) load(ctx context.Context, args ...string) (figures, error) {
	cmd := exec.CommandContext(ctx, e.path, append([]string{"load", "-endpoints", strings.Join(e.clients, ",")}, args...)...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return figures{}, errors.Join(ctx.Err(), fmt.Errorf("load on etcd: %w", err))
	}
	var f figures
	if err := json.NewDecoder(bytes.NewReader(out)).Decode(&f); err != nil {
		return figures{}, fmt.Errorf("read what the load on etcd measured: %w", err)
	}
	return f, nil
}

func (e *etcdCluster) pids() []int {
	var pids []int
	for _, m := range e.members {
		pids = append(pids, m.Process.Pid)
	}
	return pids
}

// stop kills the members. Their data is not needed.
func (e *etcdCluster) stop() error {
	for _, m := range e.members {
		_ = m.Process.Kill() // an error means that it has ended already
		_ = m.Wait()         // the error reports the kill
	}
	return os.RemoveAll(e.data)
}
