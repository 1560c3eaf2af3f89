// Command nats is a server of NATS JetStream and the loads of its work queue and its key-value store, for the
// comparison of `make bench-etcd`.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"

	"github.com/nats-io/nats-server/v2/server"
)

func main() {
	err := errors.New("usage: nats serve [flags of nats-server] | nats load|kv [flags] ADDRESS")
	switch {
	case len(os.Args) < 3:
	case os.Args[1] == "serve":
		err = serve(os.Args[2:])
	case os.Args[1] == "load":
		err = load(os.Args[2:])
	case os.Args[1] == "kv":
		err = loadKeys(os.Args[2:])
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// serve runs a server with JetStream and `sync_interval: always`.
func serve(args []string) error {
	flags := flag.NewFlagSet("serve", flag.ExitOnError)
	options, err := server.ConfigureOptions(flags, args, server.PrintServerAndExit, flags.Usage, server.PrintTLSHelpAndDie)
	if err != nil {
		return err
	}
	options.JetStream, options.SyncAlways = true, true
	s, err := server.NewServer(options)
	if err != nil {
		return err
	}
	s.ConfigureLogger()
	s.Start()
	s.WaitForShutdown()
	return nil
}
