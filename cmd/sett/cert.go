package main

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/cli/certs"
)

func (a *app) certCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "cert DIR [HOST...]",
		Short: "Create a CA and TLS certificates for testing",
		Long: `Create a CA in DIR, and certificates signed by it: server.pem for nodes that
clients reach as one of the HOSTs (default localhost, 127.0.0.1 and ::1), and
client.pem for clients. The keys are in ca-key.pem, server-key.pem and client-key.pem.
An existing CA is reused. The certificates last a year, and replace only those of sett cert.

  sett cert certs node1.example.com
  sett serve --tls-cert certs/server.pem --tls-key certs/server-key.pem …
  sett status --cacert certs/ca.pem --endpoints https://node1.example.com:8080

In production, use your organisation's CA.`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			dir, err := input.Path(args[0])
			if err != nil {
				return usagef("bad value %q for DIR: %w", args[0], err)
			}
			hosts := input.List(strings.Join(args[1:], ","))
			if len(hosts) == 0 {
				hosts = []string{"localhost", "127.0.0.1", "::1"}
			}
			return certs.Make(dir, hosts)
		},
	}
}
