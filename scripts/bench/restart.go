package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/settkv/sett/internal/sleep"
	"github.com/settkv/sett/internal/testing/blackbox"
)

// server is a `sett serve` process that can be killed and started again.
type server struct {
	path string
	args []string
	log  string
	url  string
	etcd string // address of etcd's API
	cmd  *exec.Cmd
}

func (s *server) start() error {
	log, err := os.OpenFile(s.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }() // the process has its own copy
	s.cmd = exec.Command(s.path, s.args...)
	s.cmd.Stdout, s.cmd.Stderr = log, log
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C must reach only this program
	return s.cmd.Start()
}

func (s *server) kill() {
	_ = s.cmd.Process.Kill() // an error means that it has ended already
	_ = s.cmd.Wait()         // the error reports the kill
}

// newServers returns the three members of a new cluster, which are not started yet.
func newServers(path, data string) ([]*server, error) {
	const nodes = 3
	ports, err := blackbox.FreePorts(4 * nodes)
	if err != nil {
		return nil, err
	}
	address := func(i int) string { return "127.0.0.1:" + strconv.Itoa(ports[i]) }
	servers := make([]*server, nodes)
	for i := range servers {
		name := "node" + strconv.Itoa(i+1)
		servers[i] = &server{
			path: path, url: "http://" + address(i), etcd: address(3*nodes + i), log: filepath.Join(data, name+".log"),
			args: []string{
				"serve", "--id", name, "--data-dir", filepath.Join(data, name), "--bootstrap-expect", strconv.Itoa(nodes),
				"--http-addr", address(i), "--raft-addr", address(nodes + i), "--gossip-addr", address(2*nodes + i),
				"--etcd-addr", address(3*nodes + i),
				"--join", address(2*nodes) + "," + address(2*nodes+1) + "," + address(2*nodes+2),
			},
		}
	}
	return servers, nil
}

// startServers starts a new cluster of three and waits until it is ready. The caller must kill the servers, also after an error.
func startServers(ctx context.Context, path, data string) (servers []*server, urls []string, err error) {
	all, err := newServers(path, data)
	if err != nil {
		return nil, nil, err
	}
	for _, s := range all {
		if err := s.start(); err != nil {
			return servers, nil, err
		}
		servers, urls = append(servers, s), append(urls, s.url)
	}
	soon, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return servers, urls, blackbox.AwaitReady(soon, urls...)
}

func killAll(servers []*server) {
	for _, s := range servers {
		s.kill()
	}
}

// measureRestart writes o.restartKeys keys to three nodes, kills nodes with SIGKILL during more writes, starts them
// again, and prints the time until each is ready.
func measureRestart(ctx context.Context, o options) error {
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
	began := time.Now()
	if err := fill(ctx, o, urls); err != nil {
		return err
	}
	took := time.Since(began)
	fmt.Printf("%d keys of %d bytes loaded in %v, %.0f a second\n", o.restartKeys, o.valueBytes, took.Round(time.Second), float64(o.restartKeys)/took.Seconds())
	for _, round := range []struct {
		what    string
		victims []*server
	}{{"one of three", servers[:1]}, {"all three", servers}} {
		if err := restartAll(ctx, o, round.victims, urls); err != nil {
			return fmt.Errorf("%s: %w", round.what, err)
		}
	}
	st, err := blackbox.FetchStatus(ctx, urls[0])
	if err != nil {
		return err
	}
	fmt.Printf("keys after it: %d\n", st.Keys)
	if st.Keys < uint64(o.restartKeys) {
		return fmt.Errorf("%d keys were acknowledged, but the store has only %d", o.restartKeys, st.Keys)
	}
	return nil
}

// restartAll kills the victims under load, starts them again and measures the time until they are ready.
func restartAll(ctx context.Context, o options, victims []*server, urls []string) error {
	load, stop := context.WithCancel(ctx)
	defer stop()
	var wg sync.WaitGroup
	const clients = 16
	o.duration = time.Hour // until stop is called
	wg.Go(func() { measurement{op: put, urls: urls, clients: clients, options: o}.run(load) })
	sleep.For(ctx, 3*time.Second)
	for _, s := range victims {
		s.kill()
	}
	stop()
	wg.Wait()
	cache := "cold"
	if err := dropPageCache(); err != nil {
		cache = "warm (" + err.Error() + ")"
	}
	ready := make([]time.Duration, len(victims))
	errs := make([]error, len(victims))
	began := time.Now()
	for i, s := range victims {
		if err := s.start(); err != nil {
			return err
		}
		wg.Go(func() { ready[i], errs[i] = timeToReady(ctx, s.url, began) })
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	texts := make([]string, len(ready))
	for i, d := range ready {
		texts[i] = d.Round(time.Millisecond).String()
	}
	fmt.Printf("kill -9 of %d of %d under load, started again, page cache %s: ready after %s\n", len(victims), len(urls), cache, strings.Join(texts, ", "))
	return nil
}

func timeToReady(ctx context.Context, url string, began time.Time) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		if _, err := blackbox.Fetch(ctx, http.MethodGet, url+"/readyz"); err == nil {
			return time.Since(began), nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return 0, fmt.Errorf("%s is not ready: %w", url, ctx.Err())
		}
	}
}

// fill loads o.restartKeys keys in portions, through each node in turn.
func fill(ctx context.Context, o options, urls []string) error {
	const portion = 500_000
	for i := 0; i*portion < o.restartKeys; i++ {
		l := lines{prefix: fmt.Sprintf("restart/%05d/", i), keys: min(portion, o.restartKeys-i*portion), valueBytes: o.valueBytes}
		if _, err := bulk(ctx, urls[i%len(urls)], l); err != nil {
			return err
		}
	}
	return nil
}

// dropPageCache clears the page cache, so that the next reads come from the disk. It works only on Linux, as root.
func dropPageCache() error {
	syscall.Sync()
	return os.WriteFile("/proc/sys/vm/drop_caches", []byte("3"), 0)
}
