// Command robustness sends the traffic of etcd's robustness tests to an empty cluster, and checks the history against
// their model: linearizability, watches, and reads of the past. The soak test runs it while it injects faults.
//
//	robustness etcd|kubernetes FILE ENDPOINT...
//
// It prints a line when the traffic has started, and stops the traffic at the end of its standard input. All members
// must then be healthy. It prints a verdict as JSON, or exits with 1 and leaves the history in FILE.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"
)

func main() {
	if len(os.Args) < 4 || mixes[os.Args[1]] == nil {
		fmt.Fprintln(os.Stderr, "usage: robustness etcd|kubernetes FILE ENDPOINT...")
		os.Exit(2)
	}
	if err := run(os.Args[1], os.Args[2], os.Args[3:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(mix, file string, endpoints []string) error {
	h, err := record(context.Background(), endpoints, mixes[mix], func() error {
		fmt.Println("started")
		_, err := io.Copy(io.Discard, os.Stdin)
		return err
	})
	if err != nil {
		return err
	}
	v, err := h.check(20 * time.Second)
	if err != nil {
		text, failed := json.MarshalIndent(h, "", " ")
		return errors.Join(err, failed, os.WriteFile(file, text, 0o600))
	}
	return json.NewEncoder(os.Stdout).Encode(v)
}
