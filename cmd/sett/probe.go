package main

import (
	"context"
	"fmt"
	"net"
	"slices"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/config"
)

// nodeProbe is the check of one node by sett health.
type nodeProbe struct {
	app  *app
	cmd  *cobra.Command
	live bool
}

// probeFlags adds --live to cmd, and describes the use of probe-addr in its help.
func (a *app) probeFlags(cmd *cobra.Command) *nodeProbe {
	p := &nodeProbe{app: a, cmd: cmd}
	cmd.Flags().BoolVar(&p.live, "live", false, "check only that the node needs no restart (GET /livez); it may be starting, full or without a leader")
	cmd.Long += `

If no endpoint is given, and SETT_PROBE_ADDR or the file of SETT_CONFIG sets probe-addr,
that port of this machine is asked. It needs neither a certificate nor a token.`
	return p
}

// run checks the node at probe-addr if that applies, and otherwise the first endpoint of cl. Its errors give exit code 1,
// because health probes expect only 0 and 1.
func (p *nodeProbe) run(ctx context.Context, cl *client.Client) (err error) {
	if endpoint := p.localEndpoint(); endpoint != "" {
		if cl, err = client.New(client.Config{Endpoints: []string{endpoint}}); err != nil {
			return fmt.Errorf("probe-addr: %s", errorLine(err))
		}
		defer cl.Close()
	}
	state, check := healthReady, cl.Ready
	if p.live {
		state, check = "live", cl.Live
	}
	if err := check(ctx); err != nil {
		hint := ""
		if len(cl.Endpoints()) > 1 {
			hint = " (this is the first endpoint only; --cluster checks the cluster)"
		}
		return fmt.Errorf("not %s: %s%s", state, errorLine(err), hint)
	}
	_, err = fmt.Fprintln(p.app.out, state)
	return err
}

// localEndpoint returns the URL of the probe-addr that a node would have in this environment. It returns "" if there is none, or
// if the user has named a node.
func (p *nodeProbe) localEndpoint() string {
	a, isSet := p.app, func(name string) bool { return p.app.getenv(name) != "" }
	if slices.ContainsFunc([]string{"endpoints", "context"}, p.cmd.Flags().Changed) || isSet("SETT_ENDPOINTS") || isSet("SETT_CONTEXT") {
		return ""
	}
	environ := a.environ
	if addr := a.getenv("SETT_PROBE_ADDR"); addr != "" {
		environ = []string{"SETT_PROBE_ADDR=" + addr} // the other variables may be valid only with the node's flags
	} else if !isSet("SETT_CONFIG") {
		return ""
	}
	loaded, err := config.Load(config.Sources{Environ: environ})
	if err != nil {
		fmt.Fprintln(a.err, "sett: warning: probe-addr is not used: "+errorLine(err))
		return ""
	}
	host, port, err := net.SplitHostPort(loaded.Config.ProbeAddr)
	if err != nil {
		return ""
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1" // Go listens for IPv4 on [::] too
	}
	return "http://" + net.JoinHostPort(host, port)
}
