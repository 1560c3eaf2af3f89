// Command etcd runs the etcd side of the comparison. `etcd node` is one member of a cluster with etcd's default settings.
// `etcd load` loads either store through etcd's client. It prints an empty line when it begins, and then the results as
// JSON. `make bench-etcd` runs both; see ../etcd.go.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	err := fmt.Errorf("usage: etcd node|load [flags]")
	if len(os.Args) > 1 {
		switch os.Args[1] {
		case "node":
			err = runNode(ctx, os.Args[2:])
		case "load":
			err = runLoad(ctx, os.Args[2:])
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "etcd:", err)
		os.Exit(1)
	}
}
