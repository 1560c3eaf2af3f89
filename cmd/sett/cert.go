package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/cli/certs"
)

func (a *app) certCommand() *cobra.Command {
	return &cobra.Command{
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
			if slices.Contains(certWords, strings.ToLower(args[0])) {
				slip := fmt.Sprintf("sett cert has no command %s, and takes it for the directory ./%[1]s; "+
					"sett cert DIR renews the certificates in DIR", args[0])
				if input.Stat(dir) == nil && a.declines(slip) {
					return usagef("nothing was written; name the directory of the certificates")
				}
				a.warnOf(slip)
			}
			return a.makeCertificates(dir, input.List(strings.Join(args[1:], ",")))
		},
	}
}

// certWords are the subcommands that people try.
var certWords = slices.Concat(commandWords, strings.Fields("renew rotate update new generate list ls inspect verify"))

// makeCertificates writes the certificates, and says what it has made and kept.
func (a *app) makeCertificates(dir string, named []string) error {
	oldCA, old := certs.Read(dir, "ca"), certs.Read(dir, "server")
	if err := certs.Make(dir, certs.Hosts(named, old)); err != nil {
		return err
	}
	ca, server := certs.Read(dir, "ca"), certs.Read(dir, "server")
	if ca == nil || server == nil {
		return fmt.Errorf("ca.pem or server.pem in %s can't be read back", dir)
	}
	verb, hosts := "kept the", certs.HostsOf(server)
	if oldCA == nil {
		verb = "made a new"
	}
	a.tell("%s CA %s, valid until %s", verb, filepath.Join(dir, "ca.pem"), ca.NotAfter.Format(time.DateOnly))
	a.tell("made server.pem and client.pem, valid until %s", server.NotAfter.Format(time.DateOnly))
	a.tell("server.pem is for %s", strings.Join(hosts, ", "))
	if ca.NotAfter.Before(server.NotAfter) {
		a.warnOf("the CA expires first, and ends the certificates; make a new one in another directory")
	}
	lost := slices.DeleteFunc(certs.HostsOf(old), func(host string) bool { return slices.Contains(hosts, host) })
	if len(lost) > 0 {
		a.warnOf("server.pem is no longer for " + strings.Join(lost, ", "))
	}
	return nil
}
