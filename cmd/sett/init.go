package main

import (
	"cmp"
	"context"
	"fmt"
	"os/signal"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/cli/contexts"
	"github.com/settkv/sett/internal/cli/initialize"
)

// storeContextWithin bounds the work of sett init after the node is ready.
const storeContextWithin = time.Minute

// initFlags holds the flags of sett init.
type initFlags struct {
	*printer
	secretFile, context, timeout string
	nodes                        int
	noContext                    bool
	given                        contexts.Profile
}

func (a *app) initCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "init [ADDRESS]",
		Short: "Form a new cluster, once, and set up this machine as its client",
		Long: `Form a cluster of the nodes in the setting join of the node at ADDRESS. That is the host,
host:port or URL of its http-addr; the defaults are 127.0.0.1 and 8080. The command waits
for all those nodes. If they have a cluster already, it forms none.

It then stores and selects a context with the endpoints. For secure nodes, the context
also has their authority and an administrator's token. The secret is never sent.

Run it again on another machine, or after a new secret or member. It revokes no token.

  sett init host1 --cluster-secret-file secret
  sett init host1 --cluster-secret-file secret --nodes 2   # the third host comes later
  sett init                                                # a local node that is not secure`,
		Args: cobra.MaximumNArgs(1),
	}
	f, fs := &initFlags{printer: a.outputFlag(cmd)}, cmd.Flags()
	fs.Var((*nonEmpty)(&f.secretFile), "cluster-secret-file",
		"file with the secret of secure nodes (environment: SETT_CLUSTER_SECRET_FILE, or SETT_CLUSTER_SECRET)")
	fs.IntVar(&f.nodes, "nodes", 0, "wait for this many voters, at least a majority of join (default all of join)")
	fs.Var((*nonEmpty)(&f.context), "context", "name of the context (default this cluster's context, or default)")
	fs.BoolVar(&f.noContext, "no-context", false, "only form the cluster: write no file, and make no token")
	fs.StringVar(&f.timeout, "timeout", "2m", "how long to wait for the nodes")
	fs.StringVar(&f.given.CACert, "cacert", "", "CA certificates that verify nodes with tls-cert")
	fs.StringVar(&f.given.Cert, "cert", "", "client certificate, for nodes that require one")
	fs.StringVar(&f.given.Key, "key", "", "private key of --cert")
	cmd.MarkFlagsMutuallyExclusive("context", "no-context")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if fs.Changed("nodes") && f.nodes < 1 {
			return usagef("bad value %d for --nodes: want 1 or more", f.nodes)
		}
		if len(args) == 0 && a.getenv("SETT_ENDPOINTS") != "" {
			return usagef("sett init does not use SETT_ENDPOINTS: give it the address of one node")
		}
		t, err := f.target(append(args, "127.0.0.1")[0])
		if err != nil {
			return asUsage(err)
		}
		ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGINT, syscall.SIGTERM)
		defer stop()
		return f.run(ctx, t)
	}
	return cmd
}

// target reads the files of the flags. It takes no token from anywhere.
func (f *initFlags) target(addr string) (t *initialize.Target, err error) {
	a := f.app
	if f.context != "" && !regexp.MustCompile(`^[\pL\pN][\pL\pN_.@-]{0,127}$`).MatchString(f.context) {
		return nil, fmt.Errorf("bad name %q for --context: want letters, digits, dots, dashes or underscores", f.context)
	}
	if err := f.given.MakeStorable(a.readCredential); err != nil {
		return nil, err
	}
	t = &initialize.Target{Given: f.given, Warn: a.warnOf, Wait: func(why string) { fmt.Fprintln(a.err, "waiting:", why) }}
	_, t.Trust, err = f.given.Credentials(a.readCredential)
	if err != nil {
		return nil, err
	}
	t.Secrets, err = f.secrets()
	if err != nil {
		return nil, err
	}
	scheme := "http"
	if len(t.Secrets) > 0 || f.given.CACert+f.given.Cert != "" {
		scheme = "https"
	}
	t.Endpoint, err = initialize.ParseAddress(addr, scheme)
	if strings.HasPrefix(t.Endpoint, "http://") {
		t.Secrets = nil // a node can prove them only with TLS
	}
	return t, err
}

func (f *initFlags) secrets() ([][]byte, error) {
	const variable = "SETT_CLUSTER_SECRET"
	file := cmp.Or(f.secretFile, f.app.getenv(variable+"_FILE"))
	if file != "" || f.app.getenv(variable) == "" {
		return (&config.Config{ClusterSecretFile: file}).Secrets()
	}
	loaded, err := config.Load(config.Sources{Environ: []string{variable + "=" + f.app.getenv(variable)}})
	if err != nil {
		return nil, err
	}
	return loaded.Config.Secrets()
}

func (f *initFlags) run(ctx context.Context, t *initialize.Target) error {
	limit, err := positiveDuration("--timeout", f.timeout)
	if err != nil {
		return err
	}
	path := contexts.Path(f.app.getenv)
	if !f.noContext {
		if err := contexts.Update(path, func(*contexts.File) error { return nil }); err != nil {
			return fmt.Errorf("no context can be stored (--no-context needs none): %w", err)
		}
	}
	forming, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	c, err := t.Form(forming, f.nodes)
	if err != nil {
		return err
	}
	if f.noContext {
		return f.report(c, initialize.Stored{})
	}
	ctx, cancel = context.WithTimeout(ctx, storeContextWithin)
	defer cancel()
	s, err := t.Store(ctx, c, path, f.context)
	if err != nil {
		return fmt.Errorf("the cluster is ready, but no context was stored (sett init can run again): %w", err)
	}
	f.warnOfVariables(s)
	return f.report(c, s)
}

// warnOfVariables names the variables because of which the next command may not use the context.
func (f *initFlags) warnOfVariables(s initialize.Stored) {
	for _, variable := range []string{"SETT_CONTEXT", "SETT_ENDPOINTS", "SETT_TOKEN", "SETT_TOKEN_FILE", "SETT_CACERT"} {
		if f.app.getenv(variable) != "" {
			f.app.warnOf(variable + " is set, and ranks above the context " + s.Name)
		}
	}
}

// initOutput is the result of sett init in JSON.
type initOutput struct {
	ClusterID string   `json:"cluster_id,omitzero"`
	Formed    bool     `json:"formed"`
	Context   string   `json:"context,omitzero"`
	Endpoints []string `json:"endpoints,omitzero"`
	CACert    string   `json:"cacert,omitzero"`
	TokenFile string   `json:"token_file,omitzero"`
}

func (f *initFlags) report(c *initialize.Cluster, s initialize.Stored) error {
	if c.Open {
		f.app.warnOf("the cluster needs no token, so everybody who reaches it can read and write; see the setting secure")
	}
	if f.output == outputJSON {
		return f.printJSON(initOutput{c.Info.ID, c.Formed, s.Name, s.Endpoints, contexts.PEMName(s.CACert), s.TokenFile})
	}
	text := "the cluster exists already"
	if c.Formed {
		text = "formed a new, empty cluster"
	}
	separator := ": "
	for _, m := range c.Info.Members {
		text, separator = text+separator+m.ID, ", "
	}
	if s.NewToken != "" {
		text += "\nmade the administrator's token " + s.NewToken
	}
	if s.Name != "" {
		text += fmt.Sprintf("\nthe current context is %s, with %s\nother programs connect like this:\n  %s",
			s.Name, strings.Join(s.Endpoints, ","), curlLine(s.Profile))
	}
	return f.app.printf("%s\n", text)
}

// curlLine returns a command for a POSIX shell that reads the status with p. It shows no token.
func curlLine(p contexts.Profile) string {
	quote := func(word string) string {
		if regexp.MustCompile(`^[\w./:@-]+$`).MatchString(word) {
			return word
		}
		return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}
	line := "curl"
	for _, flag := range [][2]string{{"--cacert", p.CACert}, {"--cert", p.Cert}, {"--key", p.Key}} {
		if flag[1] != "" {
			line += " " + flag[0] + " " + quote(contexts.PEMName(flag[1]))
		}
	}
	if p.TokenFile != "" {
		line += ` -H "Authorization: Bearer $(cat ` + quote(p.TokenFile) + `)"`
	} else if p.Token != "" {
		line += ` -H "Authorization: Bearer $SETT_TOKEN"`
	}
	return line + " " + quote(p.Endpoints[0]+"/v1/status")
}
