package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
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

// allParts are the parts of the comparison with etcd. All but http use etcd's client for both stores.
var allParts = []string{"http", "kv", "watch", "list", "leases"}

// measureEtcd runs the chosen parts. Each gets new clusters, so that none pays for the background work of another.
func measureEtcd(ctx context.Context, o options) error {
	for _, part := range o.parts {
		if !slices.Contains(allParts, part) {
			return fmt.Errorf("-parts: %q is none of %s", part, strings.Join(allParts, ", "))
		}
	}
	for _, part := range o.parts {
		fmt.Printf("== %s\n", part)
		if err := measurePart(ctx, o, part); err != nil {
			return fmt.Errorf("%s: %w", part, err)
		}
	}
	return nil
}

func measurePart(ctx context.Context, o options, part string) error {
	data, err := os.MkdirTemp("", "sett-bench")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(data) }() // an error can only leave files in the temporary directory
	servers, urls, err := startServers(ctx, o.sett, data)
	defer killAll(servers)
	if err != nil {
		return err
	}
	sett := target{options: o}
	for _, s := range servers {
		sett.addresses, sett.pids = append(sett.addresses, s.etcd), append(sett.pids, s.cmd.Process.Pid)
	}
	if part == "leases" {
		return measureLeases(ctx, sett, servers)
	}
	cluster, err := startEtcd(o.etcd)
	if err != nil {
		return err
	}
	defer func() { _ = cluster.stop() }() // an error can only leave files in the temporary directory
	etcd := target{o, cluster.clients, cluster.pids()}
	if part == "list" {
		o.valueBytes = 2 << 10
		sett.options, etcd.options = o, o
	}
	c := comparison{o, [2]side{{"sett", sett.measure}, {"etcd", etcd.measure}}}
	switch part {
	case "http":
		c.sides[0] = settSide("sett", o, urls, sett.pids, nil)
		err = c.run(ctx)
	case "kv":
		c.clients = []int{manyClients}
		err = c.run(ctx)
	case "watch":
		c.printHeader()
		err = errors.Join(c.compare(ctx, operation{name: "create a watch", load: "watch"}, 1),
			c.compare(ctx, operation{name: "event, own keys", load: "events"}, manyClients),
			c.compare(ctx, operation{name: "event, same key", load: "fanout"}, manyClients))
	case "list":
		if err = c.prepare(ctx, operation{load: "fill"}); err == nil {
			c.printHeader()
			err = c.compare(ctx, operation{name: "key of a list", load: "list"}, 1)
		}
	}
	printMemory("sett after the load", sett.pids)
	printMemory("etcd after the load", etcd.pids)
	fmt.Println()
	return err
}

// target is a cluster of either store that serves etcd's API.
type target struct {
	options
	addresses []string
	pids      []int
}

// measure runs one round of op with etcd's client.
func (t target) measure(ctx context.Context, op operation, clients int) (figures, error) {
	var before time.Duration
	f, err := t.load(ctx, op.load, clients, func() error { before = cpuTime(t.pids); return nil })
	f.CPU = (cpuTime(t.pids) - before) / time.Duration(max(1, f.Count))
	return f, err
}

// load runs `etcd load`. It calls meanwhile when the load has finished its preparations.
func (t target) load(ctx context.Context, op string, clients int, meanwhile func() error) (f figures, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cmd := exec.CommandContext(ctx, t.etcd, "load", "-endpoints", strings.Join(t.addresses, ","), "-op", op, "-clients", strconv.Itoa(clients),
		"-duration", t.duration.String(), "-value-size", strconv.Itoa(t.valueBytes), "-keys", strconv.Itoa(t.keys), "-list-keys", strconv.Itoa(t.listKeys),
		"-watchers", strconv.Itoa(t.watchers), "-leases", strconv.Itoa(t.leases), "-lease-ttl", t.leaseTTL.String())
	cmd.Stderr = os.Stderr
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return f, err
	}
	if err := cmd.Start(); err != nil {
		return f, fmt.Errorf("start %s (make bench-etcd builds it): %w", t.etcd, err)
	}
	if _, err = io.ReadFull(out, make([]byte, 1)); err == nil {
		err = errors.Join(meanwhile(), in.Close())
	}
	if err == nil {
		err = json.NewDecoder(out).Decode(&f)
	}
	if err != nil {
		cancel()
	}
	if err = errors.Join(err, cmd.Wait()); err != nil {
		return f, fmt.Errorf("load %s on %s: %w", op, t.addresses[0], err)
	}
	return f, nil
}

// etcdCluster is a cluster of three etcd members, each in its own process.
type etcdCluster struct {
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
	e := &etcdCluster{data: data}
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
