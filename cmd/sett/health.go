package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/cmd/sett/status"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/certs"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

func (a *app) healthCommand() *cobra.Command {
	var whole, live bool
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Check whether the first endpoint is ready, or the cluster has a quorum (exit code 0 or 1)",
		Long: `Ask the node at the first endpoint whether it is ready. The exit code is 0 if it is
and 1 if not, or if it does not respond; the reason is on standard error. The container
image uses this command as its health check. On a terminal, with a context and with several
endpoints, standard error names the node. To check another node, give it in --endpoints.
Of a context's endpoints, one with this machine's name or address comes first.

With --cluster, ask all endpoints whether the cluster has a leader that a majority of the
voters follows. The exit code is 0 if it has, even if some members are down. It is 1 if it
has not, if no write can commit, or if the endpoints belong to two clusters that both accept
writes. The output says how many more voters may fail.

Standard error lists the findings, as in sett status; advice only with --cluster. The exit
code is also 1 if one is critical, as for a standby that needs attention. In a node's own
environment, such as its container, only --cluster checks findings: a lost source must not
restart its standby.

If no endpoint is given, and SETT_PROBE_ADDR or the file of SETT_CONFIG sets probe-addr,
that port of this machine is asked. It needs neither a certificate nor a token. Without
probe-addr and a context, the http-addr of SETT_HTTP_ADDR or of that file is asked.`,
		Args: cobra.NoArgs,
	}
	cmd.Flags().BoolVar(&whole, "cluster", false, "check that the cluster has a quorum, at any of the endpoints")
	cmd.Flags().BoolVar(&live, "live", false, "check only that the node needs no restart (GET /livez); it may be starting, full or without a leader")
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, _ []string) error {
		// Plain errors give exit code 1. Health probes expect only 0 and 1.
		if whole && live {
			return usagef("--live checks one node, and --cluster the cluster: leave out one of them")
		}
		if !whole {
			return conn.probe(ctx, cl, live)
		}
		health, sentence, err := conn.surveyor(cl).Health(ctx)
		if err != nil {
			return err
		}
		others, grave := status.Verdict(health.Findings)
		conn.printFindings(others)
		if grave != nil {
			return grave
		}
		return conn.printDone(health, "%s", sentence)
	})
}

// probe checks the node at probe-addr or http-addr if one applies, and otherwise the first endpoint of cl. Its errors give exit code 1,
// because health probes expect only 0 and 1.
func (c *connection) probe(ctx context.Context, cl *client.Client, live bool) (err error) {
	setting := ""
	node := c.localNode()
	switch {
	case node.ProbeAddr != "":
		setting = "probe-addr"
		cl, err = client.New(client.Config{Endpoints: []string{localURL(node.ProbeAddr, false)}})
	case node.HTTPAddr != "" && c.context == "": // a context has its own endpoints, and its token stays with them
		setting = "http-addr"
		cl, err = c.dial(localURL(node.HTTPAddr, node.TLS.Cert != ""))
	case c.context != "" && !c.cmd.Flags().Changed("endpoints"):
		all := cl.Endpoints()
		if i := slices.IndexFunc(all, isThisMachine); i > 0 {
			cl, err = c.dial(slices.Concat(all[i:], all[:i])...)
		}
	}
	if err != nil {
		return fmt.Errorf("%s: %s", setting, cli.Line(err))
	}
	defer cl.Close() // it may be the caller's, which a second Close does not harm
	if setting != "" || len(c.profile.Endpoints) == 0 {
		if secure := c.ownNodeByTLS(ctx, cl); secure != nil {
			cl = secure
			defer cl.Close()
		}
	}
	state, check := "ready", cl.ReadyNode
	if live {
		state, check = "live", cl.LiveNode
	}
	id, err := check(ctx)
	if err != nil {
		line := cli.Line(err)
		if id != "" {
			line += " (says " + id + ")"
		}
		if setting != "" {
			line = cli.Reword(line, kv.HintEndpoint, "check that the node runs, and listens on this "+setting)
		} else if len(cl.Endpoints()) > 1 {
			line += " (this is the first endpoint only; --cluster checks the cluster)"
		}
		return fmt.Errorf("not %s: %s", state, line)
	}
	if !live && setting == "probe-addr" { // that port shows no certificate
		chain := input.Certificates(cmp.Or(node.TLS.Cert, c.app.getenv("SETT_TLS_CERT")))
		if err := checkDates(tls.ConnectionState{PeerCertificates: chain}); err != nil {
			return fmt.Errorf("not ready: clients reject tls-cert, so replace it: %w", err)
		}
	}
	ownNode := setting != "" || c.app.getenv("SETT_DEFAULT_HTTP_ADDR") != "" && len(c.profile.Endpoints) == 0
	if !live && !ownNode {
		if err := c.checkFindings(ctx, cl); err != nil {
			return err
		}
	}
	// Scripts compare standard output with the one word.
	endpoints := cl.Endpoints()
	note := fmt.Sprintf("sett: %s at %s is %s", cmp.Or(id, "the node"), input.WithoutPassword(endpoints[0]), state)
	if len(endpoints) > 1 {
		note += "; no other node was asked: name one in --endpoints, or use --cluster"
	}
	if len(endpoints) > 1 || c.context != "" || isTerminal(c.app.err) {
		fmt.Fprintln(c.app.err, c.fit(note))
	}
	return c.app.printf("%s\n", state)
}

// isThisMachine reports whether a URL has the name or an address of this machine. It asks no DNS.
func isThisMachine(endpoint string) bool {
	u, err := url.Parse(endpoint)
	if err != nil {
		return false
	}
	host, own := strings.ToLower(u.Hostname()), certs.MachineHosts()
	short, _, _ := strings.Cut(host, ".")
	return network.IsLoopback(host) || slices.Contains(own, host) || slices.Contains(own, short)
}

// checkFindings prints the warnings of a ready node, and returns an error if it has a grave finding.
func (c *connection) checkFindings(ctx context.Context, cl *client.Client) error {
	list, err := status.NodeFindings(ctx, cl)
	if err != nil {
		return err
	}
	others, grave := status.Verdict(health.WithoutAdvice(list, health.AllAdvice))
	c.printFindings(others)
	if grave != nil {
		return grave
	}
	if err := cl.CheckOldSource(ctx); err != nil { // it needs no token
		return errors.New(cli.Line(err))
	}
	return nil
}

// localNode returns the configuration that a node would have in this environment. It has no addresses if the environment
// gives none, or if the user has named a node.
func (c *connection) localNode() (none config.Config) {
	a, isSet := c.app, func(name string) bool { return c.app.getenv(name) != "" }
	if slices.ContainsFunc([]string{"endpoints", "context"}, c.cmd.Flags().Changed) || isSet("SETT_ENDPOINTS") || isSet("SETT_CONTEXT") {
		return none
	}
	// The other variables may be valid only with the node's flags.
	only := func(name string) []string { return []string{name + "=" + a.getenv(name)} }
	var environ []string
	switch {
	case isSet("SETT_PROBE_ADDR"):
		environ = only("SETT_PROBE_ADDR")
	case isSet("SETT_CONFIG"):
		environ = a.environ
	case isSet("SETT_HTTP_ADDR"):
		environ = slices.Concat(only("SETT_HTTP_ADDR"), only("SETT_TLS_CERT"), only("SETT_TLS_KEY"))
	default:
		return none
	}
	loaded, err := config.Load(config.Sources{Environ: environ})
	if err != nil {
		a.warnOf("probe-addr and http-addr are not used: " + cli.Line(err))
		return none
	}
	return loaded.Config
}

// localURL returns the URL of an address on which a node of this machine listens.
func localURL(addr string, secure bool) string {
	host, port, _ := net.SplitHostPort(addr) // config.Load has checked it
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1" // Go listens for IPv4 on [::] too
	}
	if secure {
		return "https://" + net.JoinHostPort(host, port)
	}
	return "http://" + net.JoinHostPort(host, port)
}
