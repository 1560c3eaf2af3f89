package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/settkv/sett/internal/testing/blackbox"
)

// tuned has the figures of one node with certain settings: the time of a bulk load, the CPU time of the node for
// a load, a put and a get, its most resident memory, and the size of all files after a clean stop. Unlike other
// times, CPU time hardly depends on what else the machine does.
type tuned [6]float64

var tunedNames = [len(tuned{})]string{"load", "load/cpu", "put/cpu", "get/cpu", "memory", "disk"}

// measureTuning measures a node for each line of settings, and prints the figures as multiples of those of the first
// line, which should be empty for the defaults. A line has flags of sett serve.
func measureTuning(ctx context.Context, o options, settings []string) error {
	fmt.Printf("one node, %d keys with values of %d bytes, loaded twice; seconds, microseconds for a put and a get, MiB; then ratios\n\n", o.keys, o.valueBytes)
	row := func(cells []string, line string) {
		for _, c := range cells {
			fmt.Printf("%10s ", c)
		}
		fmt.Println(line)
	}
	row(tunedNames[:], "settings")
	var base tuned
	for i, line := range settings {
		t, err := measureSettings(ctx, o, strings.Fields(line))
		if err != nil {
			return fmt.Errorf("%s: %w", line, err)
		}
		if i == 0 {
			base = t
		}
		cells := make([]string, len(t))
		for k := range t {
			if i > 0 {
				t[k] /= base[k]
			}
			cells[k] = fmt.Sprintf("%.2f", t[k])
		}
		row(cells, line)
	}
	return nil
}

func measureSettings(ctx context.Context, o options, flags []string) (t tuned, err error) {
	data, err := os.MkdirTemp("", "sett-bench")
	if err != nil {
		return t, err
	}
	dir := filepath.Join(data, "node")
	defer func() {
		for _, name := range []string{"raft", "state"} { // in memory mode, links to directories in memory
			if target, err := os.Readlink(filepath.Join(dir, name)); err == nil {
				_ = os.RemoveAll(target)
			}
		}
		_ = os.RemoveAll(data) // an error can only leave files in the temporary directory
	}()
	ports, err := blackbox.FreePorts(3)
	if err != nil {
		return t, err
	}
	address := func(i int) string { return fmt.Sprintf("127.0.0.1:%d", ports[i]) }
	s := &server{path: o.sett, url: "http://" + address(0), log: filepath.Join(data, "log"), args: append([]string{
		"serve", "--id", "n", "--data-dir", dir, "--bootstrap-expect", "1", "--http-addr", address(0), "--raft-addr", address(1), "--gossip-addr", address(2),
	}, flags...)}
	if err := s.start(); err != nil {
		return t, err
	}
	defer s.kill()
	soon, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := blackbox.AwaitReady(soon, s.url); err != nil {
		log, _ := os.ReadFile(s.log)
		return t, fmt.Errorf("%w\n%s", err, log)
	}
	pids := []int{s.cmd.Process.Pid}
	began, cpu := time.Now(), cpuTime(pids)
	used := func() float64 { // CPU seconds since the last call
		before := cpu
		cpu = cpuTime(pids)
		return (cpu - before).Seconds()
	}
	for round := range 2 {
		if err := loadDocuments(ctx, s.url, o, uint64(round)); err != nil {
			return t, err
		}
	}
	t[0], t[1] = time.Since(began).Seconds(), used()
	for i, op := range []operation{put, getStale} {
		r := measurement{op: op, urls: []string{s.url}, clients: 16, options: o}.run(ctx)
		t[2+i] = 1e6 * used() / float64(len(r.latencies))
	}
	t[4] = float64(memoryOf(pids[0], "VmHWM:")) / 1024
	if err := s.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		return t, err
	}
	if err := s.cmd.Wait(); err != nil {
		return t, err
	}
	err = filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		var st syscall.Stat_t
		if err := syscall.Lstat(path, &st); err != nil {
			return err
		}
		t[5] += float64(st.Blocks) / 2048
		return nil
	})
	return t, err
}

// loadDocuments puts all keys of a measurement with values that compress as well as typical documents.
func loadDocuments(ctx context.Context, url string, o options, seed uint64) error {
	rng := rand.New(rand.NewPCG(seed, 1))
	words := make([]string, 500)
	for i := range words {
		words[i] = fmt.Sprintf("%x", rng.Uint64()>>(32+rng.IntN(24)))
	}
	r, w := io.Pipe()
	go func() {
		b := bufio.NewWriterSize(w, 1<<20)
		var value []byte
		for i := range o.keys {
			for value = value[:0]; len(value) < o.valueBytes; {
				value = append(append(value, words[rng.IntN(len(words))]...), ' ')
			}
			fmt.Fprintf(b, `{"key":"bench/%09d","value":"%s"}`+"\n", i, value[:o.valueBytes]) // Flush returns the error
		}
		w.CloseWithError(b.Flush())
	}()
	_, err := sendLines(ctx, url, r)
	return err
}
