package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"os/signal"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/cmd/sett/contexts"
	"github.com/settkv/sett/config"
)

// storeContextWithin bounds the work of sett init after the node is ready.
const storeContextWithin = time.Minute

// initFlags holds the flags of sett init.
type initFlags struct {
	*printer
	secretFile, context string
	timeout             time.Duration
	nodes               int
	noContext, revoke   bool
	given               contexts.Profile
}

func (a *app) initCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "init [ADDRESS]",
		Short: "Form a new cluster, once, and set up this machine as its client",
		Long: `Form a cluster of the nodes in the setting join of the node at ADDRESS. That is the host,
host:port or URL of its http-addr; the defaults are 127.0.0.1 and 8080. The command waits
for all those nodes. If they have a cluster already, it forms none.

It then stores a context with the endpoints, and selects it if none is selected. For secure
nodes, the context also has their CA certificate and an administrator's token, named
init-USER@HOST-RANDOM. The secret is never sent.

Run it again after a new secret or member. Once the nodes have dropped an old secret,
--revoke-earlier ends all tokens that sett init has made, including those named admin-RANDOM.

  sett init host1 --cluster-secret-file secret
  sett init host1 --cluster-secret-file secret --nodes 2   # the third host comes later
  sett init                                                # a local node that is not secure`,
		Args: cobra.MaximumNArgs(1),
	}
	f, fs := &initFlags{printer: a.outputFlag(cmd)}, cmd.Flags()
	fs.Var((*nonEmpty)(&f.secretFile), "cluster-secret-file",
		"file with the secret of secure nodes (environment: SETT_CLUSTER_SECRET_FILE, or SETT_CLUSTER_SECRET)")
	fs.Var(between(&f.nodes, 1, math.MaxInt), "nodes",
		"wait for this many voters, at least a majority of join (default all of join)")
	fs.Var((*nonEmpty)(&f.context), "context", "name of the context (default this cluster's context, or default)")
	fs.BoolVar(&f.noContext, "no-context", false, "only form the cluster: write no file, and make no token")
	fs.BoolVar(&f.revoke, "revoke-earlier", false, "make a new token, and revoke those of earlier runs on any machine")
	fs.Var(parsed(&f.timeout, "2m", positive), "timeout", "how long to wait for the nodes")
	fs.Var((*nonEmpty)(&f.given.CACert), "cacert", "CA certificates that verify nodes with tls-cert")
	fs.StringVar(&f.given.Cert, "cert", "", "client certificate, for nodes that require one")
	fs.StringVar(&f.given.Key, "key", "", "private key of --cert")
	cmd.MarkFlagsMutuallyExclusive("context", "no-context")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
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
func (f *initFlags) target(addr string) (t *contexts.InitTarget, err error) {
	a := f.app
	if f.context != "" && !regexp.MustCompile(`^[\pL\pN][\pL\pN_.@-]{0,127}$`).MatchString(f.context) {
		return nil, fmt.Errorf("bad name %q for --context: want letters, digits, dots, dashes or underscores", f.context)
	}
	if err := f.given.MakeStorable(a.readCredential); err != nil {
		return nil, err
	}
	t = &contexts.InitTarget{Given: f.given, Warn: a.warnOf, Wait: func(why string) { fmt.Fprintln(a.err, "waiting:", why) }}
	_, t.Trust, err = f.given.Credentials(a.readCredential)
	if err != nil {
		return nil, err
	}
	t.Secrets, err = f.secrets()
	if err != nil {
		return nil, err
	}
	t.Endpoint, err = contexts.ParseAddress(addr, len(t.Secrets) > 0 || f.given.CACert+f.given.Cert != "")
	if strings.HasPrefix(t.Endpoint, "http://") {
		t.Secrets = nil // a node can prove them only with TLS
	}
	if err == nil && f.revoke && len(t.Secrets) == 0 {
		err = errors.New("--revoke-earlier needs TLS and --cluster-secret-file")
	}
	t.Owner, t.Revokes = a.owner(), f.revoke
	return t, err
}

// owner returns USER@HOST for the person who runs the command.
func (a *app) owner() string {
	host, _ := os.Hostname() // the user alone helps too
	name := cmp.Or(a.getenv("SUDO_USER"), a.getenv("USER"), a.getenv("USERNAME"), "uid"+strconv.Itoa(os.Getuid()))
	return name + "@" + host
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

func (f *initFlags) run(ctx context.Context, t *contexts.InitTarget) error {
	path := contexts.Path(f.app.getenv)
	if !f.noContext {
		if err := contexts.Update(path, func(*contexts.File) error { return nil }); err != nil {
			return fmt.Errorf("no context can be stored (--no-context needs none): %w", err)
		}
	}
	forming, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	c, err := t.Form(forming, f.nodes)
	if err != nil {
		return err
	}
	ctx, cancel = context.WithTimeout(ctx, storeContextWithin)
	defer cancel()
	var s contexts.Stored
	if !f.noContext {
		s, err = t.Store(ctx, c, path, f.context)
	}
	if err != nil {
		return fmt.Errorf("the cluster is ready, but no context was stored (sett init can run again): %w", err)
	}
	if f.revoke {
		err = c.Revoke(ctx, s.NewToken, func(name string) { f.app.tell("revoked the token %s", name) })
	}
	return cmp.Or(f.report(c, s), err)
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

func (f *initFlags) report(c *contexts.FormedCluster, s contexts.Stored) error {
	if c.Closed != "" {
		defer f.app.tell("the node serves only its own machine, and fails the check %s", c.Closed)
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
		format := "\nthe current context is %s, with %s"
		if inUse, _, _ := f.app.chooseContext(); inUse != s.Name {
			format = "\nstored the context %s, with %s\ncommands go to another cluster, unless they have --context %[1]s"
		}
		text += fmt.Sprintf(format, s.Name, strings.Join(s.Endpoints, ","))
		text += "\nother programs connect like this:\n  " + curlLine(s.Profile)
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
