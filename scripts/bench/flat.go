package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"time"
)

const (
	// flatValueBytes is the size of the values that are streamed.
	flatValueBytes = 4096
	// flatParts is the number of parts into which a stream's time is divided. The memory of each part is printed.
	flatParts = 5
)

// measureFlat streams -flat gigabytes in and out with the command line client, through the last node. It prints the
// memory of all processes for each part of the time.
func (s site) measureFlat(ctx context.Context) error {
	url := s.urls[len(s.urls)-1]
	data := dataset{prefix: "flat/", keys: int(s.flat * 1e9 / flatValueBytes), valueBytes: flatValueBytes}
	in := exec.CommandContext(ctx, s.sett, "import", "--endpoints", url)
	in.Stdin = data.lines()
	if err := s.runSampled(fmt.Sprintf("%g GB in", s.flat), in); err != nil {
		return err
	}
	out := exec.CommandContext(ctx, s.sett, "export", "--endpoints", url, "--prefix", data.prefix)
	out.Stdout = io.Discard
	return s.runSampled(fmt.Sprintf("%g GB out", s.flat), out)
}

// runSampled runs a command and samples its memory and that of the nodes.
func (s site) runSampled(what string, cmd *exec.Cmd) error {
	var problems bytes.Buffer
	cmd.Stderr = &problems
	began := time.Now()
	if err := cmd.Start(); err != nil {
		return err
	}
	samplers := mapped(append(slices.Clone(s.pids), cmd.Process.Pid), func(pid int) func() []int {
		return sampleMemory(100*time.Millisecond, func() int { return memoryOf(pid, "RssAnon:") })
	})
	err := cmd.Wait()
	all := mapped(samplers, func(stop func() []int) []int { return stop() })
	if err != nil {
		return fmt.Errorf("%s: %w: %s", what, err, problems.Bytes())
	}
	fmt.Printf("%s: %v; memory that is not files, in MiB, the median of each fifth of the time (and the peak):\n", what, time.Since(began).Round(time.Millisecond))
	for i, kb := range all {
		name := fmt.Sprintf("node %d", i+1)
		if i == len(s.pids) {
			name = "client"
		}
		fmt.Printf("  %-8s", name)
		for part := range flatParts {
			fmt.Printf(" %5d", quantile(kb[part*len(kb)/flatParts:(part+1)*len(kb)/flatParts], 0.5)>>10)
		}
		fmt.Printf("  (%d)\n", quantile(kb, 1)>>10)
	}
	return nil
}
