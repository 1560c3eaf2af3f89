package main

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/settkv/sett/internal/base/sleep"
)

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

// cpuMeter returns a function that returns the CPU time of the processes since its last call.
func cpuMeter(pids []int) func() time.Duration {
	last := cpuTime(pids)
	return func() time.Duration {
		before := last
		last = cpuTime(pids)
		return last - before
	}
}

// sampleMemory calls read at an interval until stop is called. stop returns the results that were above 0.
func sampleMemory(interval time.Duration, read func() int) (stop func() []int) {
	ctx, cancel := context.WithCancel(context.Background())
	result := make(chan []int)
	go func() {
		var samples []int
		for sleep.For(ctx, interval) {
			if kb := read(); kb > 0 {
				samples = append(samples, kb)
			}
		}
		result <- samples
	}()
	return func() []int {
		cancel()
		return <-result
	}
}

// memoryOf returns a value of a process's status in KiB, or 0 if it can't be read.
func memoryOf(pid int, name string) (n int) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(text), "\n"+name)
	_, _ = fmt.Sscan(rest, &n)
	return n
}

func printMemory(when string, pids []int) {
	var parts []string
	for _, pid := range pids {
		if kb := memoryOf(pid, "VmRSS:"); kb > 0 {
			parts = append(parts, fmt.Sprintf("%d MiB", kb>>10))
		}
	}
	if len(parts) > 0 {
		fmt.Printf("resident memory, %s: %s\n", when, strings.Join(parts, ", "))
	}
}

// diskBytes returns the space that the files under dir take.
func diskBytes(dir string) (sum int64, err error) {
	err = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		var st syscall.Stat_t
		if err == nil {
			err = syscall.Lstat(path, &st)
		}
		if os.IsNotExist(err) && path != dir { // a running node has deleted it
			return nil
		}
		sum += st.Blocks * 512
		return err
	})
	return sum, err
}
