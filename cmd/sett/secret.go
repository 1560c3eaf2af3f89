package main

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/base/files"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/cli/certs"
)

func (a *app) secretCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "secret", Short: "Create the secret that protects traffic between nodes"}
	var path string
	create := &cobra.Command{
		Use:   "new",
		Short: "Create a cluster secret",
		Long: `Create a cluster secret: 32 random bytes in base64. All nodes of a cluster get the
same one, as cluster-secret or in the file of cluster-secret-file.`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			secret := make([]byte, 32)
			rand.Read(secret) // never fails
			line := base64.StdEncoding.EncodeToString(secret) + "\n"
			if path == "" || path == "-" {
				return a.write([]byte(line))
			}
			if _, err := os.Lstat(path); !errors.Is(err, os.ErrNotExist) {
				_, err = (&config.Config{ClusterSecretFile: path}).Secrets()
				return err // the file is kept, but it must have a secret
			}
			if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
				return err
			}
			return files.Replace(path, []byte(line))
		},
	}
	create.Flags().Var((*nonEmpty)(&path), "file", "write the secret to this file, or to standard output for -; an existing file is never replaced")
	cmd.AddCommand(create)
	return cmd
}

func (a *app) certCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "cert DIR [HOST...]",
		Short: "Create a CA and TLS certificates for testing",
		Long: `Create a CA in DIR, and certificates signed by it: server.pem for nodes that
clients reach as one of the HOSTs (default localhost, 127.0.0.1 and ::1), and
client.pem for clients. The keys are in ca-key.pem, server-key.pem and client-key.pem.
An existing CA is reused. The certificates last a year.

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
