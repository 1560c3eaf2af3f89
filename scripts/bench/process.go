package main

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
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

// memoryOf returns a value of a process's status in KiB, or 0 if it can't be read.
func memoryOf(pid int, name string) int { return kilobytesIn(pid, "status", name) }

func kilobytesIn(pid int, file, name string) int {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(status)) {
		if kb, ok := strings.CutPrefix(line, name); ok {
			n, err := strconv.Atoi(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(kb), "kB")))
			if err == nil {
				return n
			}
		}
	}
	return 0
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
