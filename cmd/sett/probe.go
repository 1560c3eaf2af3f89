package main

import (
	"context"
	"fmt"
	"net"
	"slices"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/cli/advice"
	"github.com/settkv/sett/kv"
)

// probe checks the node at probe-addr or http-addr if one applies, and otherwise the first endpoint of cl. Its errors give exit code 1,
// because health probes expect only 0 and 1.
func (c *connection) probe(ctx context.Context, cl *client.Client, live bool) (err error) {
	setting := ""
	switch node := c.localNode(); {
	case node.ProbeAddr != "":
		setting = "probe-addr"
		cl, err = client.New(client.Config{Endpoints: []string{localURL(node.ProbeAddr, false)}})
	case node.HTTPAddr != "" && c.context == "": // a context has its own endpoints, and its token stays with them
		setting = "http-addr"
		cl, err = c.dial(localURL(node.HTTPAddr, node.TLS.Cert != ""))
	}
	if err != nil {
		return fmt.Errorf("%s: %s", setting, advice.Line(err))
	}
	if setting != "" {
		defer cl.Close()
	}
	state, check := "ready", cl.Ready
	if live {
		state, check = "live", cl.Live
	}
	if err := check(ctx); err != nil {
		line := advice.Line(err)
		if setting != "" {
			line = advice.Reword(line, kv.HintEndpoint, "check that the node runs, and listens on this "+setting)
		} else if len(cl.Endpoints()) > 1 {
			line += " (this is the first endpoint only; --cluster checks the cluster)"
		}
		return fmt.Errorf("not %s: %s", state, line)
	}
	return c.app.printf("%s\n", state)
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
		a.warnOf("probe-addr and http-addr are not used: " + advice.Line(err))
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
