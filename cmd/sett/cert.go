package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/internal/certs"
	"github.com/settkv/sett/kv/input"
)

func (a *app) certCommand() *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:   "cert DIR [HOST...]",
		Short: "Create a CA and TLS certificates, or renew the certificates",
		Long: `Create a CA in DIR, and certificates signed by it: server.pem for nodes, and
client.pem for clients. The keys are in ca-key.pem, server-key.pem and
client-key.pem, which only you can read. server.pem is valid for localhost and
for the HOSTs, by default this machine's name and addresses.

  sett cert certs node1.example.com
  sett serve --tls-cert certs/server.pem --tls-key certs/server-key.pem …
  sett status --cacert certs/ca.pem --endpoints node1.example.com:8080

The certificates last a year. To renew them, run sett cert DIR again: the CA and
the hosts stay. It replaces only certificates of sett cert.

A node with the setting secure makes and renews its certificate by itself.`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			dir, err := input.Path(args[0])
			if err != nil {
				return usagef("bad value %q for DIR: %w", args[0], err)
			}
			if slices.Contains(certWords, strings.ToLower(args[0])) && input.Stat(dir) == nil {
				return usagef("sett cert has no command %s: sett cert DIR makes or renews the certificates in DIR. "+
					"For a directory of that name, write ./%[1]s", args[0])
			}
			return a.makeCertificates(dir, input.List(strings.Join(args[1:], ",")), force)
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "renew although server.pem loses hosts, or the CA expires within a year")
	return cmd
}

// certWords are the subcommands that people try.
var certWords = slices.Concat(commandWords, strings.Fields("renew rotate update new generate list ls inspect verify"))

// makeCertificates writes the certificates, and says what it has made and kept.
func (a *app) makeCertificates(dir string, named []string, force bool) error {
	oldCA, old := certs.Read(dir, "ca"), certs.Read(dir, "server")
	hosts := certs.Hosts(named, old)
	lost := slices.DeleteFunc(certs.HostsOf(old), func(host string) bool {
		return slices.ContainsFunc(hosts, func(kept string) bool { return certs.SameHost(host, kept) })
	})
	switch {
	case force:
	case len(lost) > 0:
		return usagef("server.pem would lose the hosts %s; name them too, or drop them with --force",
			strings.Join(lost, ", "))
	case oldCA != nil && time.Until(oldCA.NotAfter) < certs.Life:
		return fmt.Errorf("the CA ends on %s, and the certificates with it; make a new one in another directory, "+
			"or renew them until then with --force", oldCA.NotAfter.Format(time.DateOnly))
	}
	if err := certs.Make(dir, hosts); err != nil {
		return err
	}
	ca, server := certs.Read(dir, "ca"), certs.Read(dir, "server")
	if ca == nil || server == nil {
		return fmt.Errorf("ca.pem or server.pem in %s can't be read back", dir)
	}
	verb := "kept the"
	if oldCA == nil {
		verb = "made a new"
	}
	a.tell("%s CA %s, valid until %s", verb, filepath.Join(dir, "ca.pem"), ca.NotAfter.Format(time.DateOnly))
	a.tell("made server.pem and client.pem, valid until %s", server.NotAfter.Format(time.DateOnly))
	a.tell("server.pem is for %s", strings.Join(certs.HostsOf(server), ", "))
	return nil
}
