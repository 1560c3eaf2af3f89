package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/contexts"
	"github.com/settkv/sett/cmd/sett/status"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// connection holds the flags of every client command.
type connection struct {
	*printer
	cmd     *cobra.Command
	flags   contexts.Profile
	timeout string
	user    userFlags

	// resolve sets these from the flags, the environment and the context.
	context   string // the name of the context, or ""
	endpoints []string
	token     string
	tokenFrom string      // where a token that is not empty came from
	trust     *tls.Config // nil before resolve
	profile   contexts.Profile
	files     input.Source // has read the files of profile

	// limit is the value of --timeout. dial sets it.
	limit time.Duration
	// knowsStandby is set once the user needs no note that the cluster is a standby.
	knowsStandby bool
	// saves is the node whose data the command saves, if it has chosen one. The endpoints may name both sites.
	saves *status.Node
	// besideDev is true if only the current context chooses the cluster, while sett dev runs another one.
	besideDev bool
	// marksItem is true if the next item in JSON must say that its cluster requires tokens.
	marksItem bool
}

// connectionFlags adds the flags of a client command to cmd. Their defaults come from the
// environment and from the context.
func (a *app) connectionFlags(cmd *cobra.Command) *connection {
	c := &connection{printer: a.outputFlag(cmd), cmd: cmd}
	addProfileFlags(cmd, &c.flags, func(variable string) string { return " (environment: " + variable + ")" })
	c.user.add(cmd)
	timeout := cmp.Or(a.getenv("SETT_TIMEOUT"), client.DefaultTimeout.String())
	cmd.Flags().StringVar(&c.timeout, "timeout", timeout, "how long to try, retries included (environment: SETT_TIMEOUT)")
	cmd.Flags().Var((*nonEmpty)(&c.context), "context", "take endpoints, certificates and token from this context (environment: SETT_CONTEXT; default the current one)")
	// This hook replaces that of the root. It runs before the command reads its input, which may be a terminal.
	cmd.PersistentPreRunE = func(*cobra.Command, []string) error {
		a.parsed = true
		return c.resolve()
	}
	a.connections = append(a.connections, c)
	return c
}

// resolve chooses the cluster and reads the credentials, once. A flag ranks above contexts and the environment.
func (c *connection) resolve() error {
	if c.trust != nil {
		return nil
	}
	_ = c.parseTimeout() // dial reports the error
	r := c.app.contextRequest()
	r.Name, r.Endpoints = c.context, c.flags.Endpoints
	r.OwnCA, r.Patience = r.OwnCA || c.flags.CACert != "", c.limit/3
	name, t, err := contexts.Choose(contexts.Path(c.app.getenv), r)
	if err != nil {
		return err
	}
	if t, err = withFlags(c.cmd, t, c.flags); err != nil {
		return err
	}
	if err := c.user.resolve(c.app, c.cmd); err != nil {
		return err
	}
	if c.user.name != "" {
		t.Token, t.TokenFile = "", ""
	}
	if c.cmd.Flags().Changed("cacert") && t.CACert == "" {
		return usagef("--cacert is empty (is a shell variable unset?); give it a file, or leave the flag out")
	}
	named := c.context != "" || c.app.getenv("SETT_CONTEXT") != "" ||
		len(c.flags.Endpoints)+len(c.app.environProfile().Endpoints) > 0
	if empty := c.app.emptyVariable("SETT_CONTEXT", "SETT_ENDPOINTS"); empty != "" && !named {
		return usagef("%s is empty (is a shell variable unset?); for %s, unset it",
			empty, cmp.Or(name, client.DefaultEndpoint))
	}
	c.besideDev = name != "" && !named && contexts.BesideDev(contexts.Path(c.app.getenv), t)
	c.context = name
	c.tokenFrom = c.tokenSource(t)
	c.endpoints, err = c.urls(t)
	if err != nil {
		return asUsage(err)
	}
	c.profile, c.files = t, input.Source(c.app.readCredential).Once()
	c.token, c.trust, err = t.Credentials(c.files)
	if err != nil && name != "" {
		return usagef("with the context %q: %w", name, err)
	}
	if err != nil {
		return asUsage(err)
	}
	return c.useAdminSecret()
}

// urls returns the complete endpoints of t, or the default one.
func (c *connection) urls(t contexts.Profile) ([]string, error) {
	if len(t.Endpoints) == 0 {
		t.Endpoints = []string{strings.TrimPrefix(client.DefaultEndpoint, "http://")}
	}
	t.Token = cmp.Or(t.Token, c.user.name) // a user's password needs TLS as a token does
	return t.URLs()
}

// withPasswords returns endpoints with the passwords that the user has given for them. A client's results hide them.
func (c *connection) withPasswords(endpoints []string) []string {
	given, _ := c.urls(c.profile) // resolve has checked them
	endpoints = slices.Clone(endpoints)
	for _, g := range given {
		if i := slices.Index(endpoints, input.WithoutPassword(g)); i >= 0 {
			endpoints[i] = g
		}
	}
	return endpoints
}

// getenv returns a variable without the blanks and the line end around it. So a blank variable counts as unset.
func (a *app) getenv(name string) string { return input.Secret(input.Variable(a.environ, name)) }

// emptyVariable returns the first of the variables that is set and names nothing, or "".
func (a *app) emptyVariable(names ...string) string {
	for _, name := range names {
		isSet := func(variable string) bool { return strings.HasPrefix(variable, name+"=") }
		if slices.ContainsFunc(a.environ, isSet) && len(endpointList(a.getenv(name))) == 0 {
			return name
		}
	}
	return ""
}

// dial returns a client for the given endpoints, or for those of the flags if there are none.
func (c *connection) dial(endpoints ...string) (cl *client.Client, err error) {
	if err := cmp.Or(c.parseTimeout(), c.resolve()); err != nil {
		return nil, err
	}
	if c.besideDev {
		return nil, usagef("sett dev runs, but the current context is %s; choose one with --context %[1]s or "+
			"--endpoints, or run sett context unset", c.context)
	}
	if len(endpoints) == 0 {
		endpoints = c.endpoints
	}
	cl, err = client.New(client.Config{
		Endpoints: c.withPasswords(endpoints), Timeout: c.limit, TLS: c.trust,
		Token: c.token, User: c.user.name, Password: c.user.password,
	})
	return cl, asUsage(err)
}

func (c *connection) parseTimeout() (err error) {
	c.limit, err = positiveDuration("--timeout (or SETT_TIMEOUT)", c.timeout)
	return err
}

// surveyor returns a surveyor of the endpoints of cl, which is a result of dial.
func (c *connection) surveyor(cl *client.Client) *status.Surveyor {
	return &status.Surveyor{Client: cl, Timeout: c.limit, Dial: c.dial, Warn: c.warn}
}

// do calls fn with a client and a context that ends after --timeout or at a signal.
func (c *connection) do(fn func(context.Context, *client.Client) error) error {
	return c.stream(func(ctx context.Context, cl *client.Client) error {
		ctx, cancel := context.WithTimeout(ctx, c.limit)
		defer cancel()
		return fn(ctx, cl)
	})
}

// stream is like do, but the context ends only at a signal. --timeout bounds the start of each
// request.
func (c *connection) stream(fn func(context.Context, *client.Client) error) error {
	cl, err := c.dial()
	if err != nil {
		return err
	}
	defer cl.Close()
	return c.untilSignal(cl, fn)
}

// untilSignal is stream with a client that outlasts the call.
func (c *connection) untilSignal(cl *client.Client, fn func(context.Context, *client.Client) error) error {
	err := c.prepareWith(cl, fn)
	if !errors.Is(err, kv.ErrStandby) {
		c.noteStandby(cl)
	}
	return err
}

// prepareWith is untilSignal for a step before the command's work. It prints no note about a standby, because either
// site describes itself or tells the time, and the other one may then do the work.
func (c *connection) prepareWith(cl *client.Client, fn func(context.Context, *client.Client) error) error {
	ctx, stop := signal.NotifyContext(c.cmd.Context(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	return fn(ctx, cl)
}

// action is the work of a client command. It must not wait for standard input, because signals only end its context.
type action func(ctx context.Context, conn *connection, cl *client.Client, args []string) error

// clientCommand adds the flags of a client command to cmd, which then calls run as do does.
func (a *app) clientCommand(cmd *cobra.Command, run action) *cobra.Command {
	conn := a.connectionFlags(cmd)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		return conn.do(func(ctx context.Context, cl *client.Client) error { return run(ctx, conn, cl, args) })
	}
	return cmd
}

// streamCommand is like clientCommand, but cmd calls run as stream does.
func (a *app) streamCommand(cmd *cobra.Command, run action) *cobra.Command {
	conn := a.connectionFlags(cmd)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		return conn.stream(func(ctx context.Context, cl *client.Client) error { return run(ctx, conn, cl, args) })
	}
	return cmd
}

// addProfileFlags adds the flags that set t. usage returns the end of a flag's help from its variable's name.
func addProfileFlags(cmd *cobra.Command, t *contexts.Profile, usage func(variable string) string) {
	fs := cmd.Flags()
	fs.Var((*listFlag)(&t.Endpoints), "endpoints", "URLs of nodes, comma separated"+usage("SETT_ENDPOINTS; default "+client.DefaultEndpoint))
	fs.StringVar(&t.Token, "token", "", "bearer token"+usage("SETT_TOKEN, which other users of this machine can't see"))
	fs.Var((*nonEmpty)(&t.TokenFile), "token-file", "file with the token, or - for standard input"+usage("SETT_TOKEN_FILE"))
	fs.StringVar(&t.CACert, "cacert", "",
		"CA certificates that verify the nodes; implies https"+usage("SETT_CACERT; default those of the system"))
	fs.StringVar(&t.Cert, "cert", "", "client certificate, for nodes that require one"+usage("SETT_CERT"))
	fs.StringVar(&t.Key, "key", "", "private key of --cert"+usage("SETT_KEY"))
}

// listFlag is a list that grows with each use of its flag.
type listFlag []string

func (f *listFlag) String() string { return strings.Join(*f, ",") }
func (f *listFlag) Type() string   { return "strings" }

func (f *listFlag) Set(v string) error {
	*f = append(*f, endpointList(v)...)
	return nil
}

// endpointList splits a list of URLs. Blanks separate them too, and quotes around them are dropped: no URL has either.
func endpointList(text string) []string {
	return strings.FieldsFunc(input.Secret(text), func(r rune) bool { return r == ',' || r == '"' || unicode.IsSpace(r) })
}

func (a *app) environProfile() contexts.Profile {
	get := a.getenv
	return contexts.Profile{
		Endpoints: endpointList(get("SETT_ENDPOINTS")), Token: get("SETT_TOKEN"), TokenFile: get("SETT_TOKEN_FILE"),
		CACert: get("SETT_CACERT"), Cert: get("SETT_CERT"), Key: get("SETT_KEY"),
	}
}

// withFlags returns t with the parts replaced whose flags were given to cmd, even if they are empty. flags has their values.
func withFlags(cmd *cobra.Command, t, flags contexts.Profile) (contexts.Profile, error) {
	given := cmd.Flags().Changed
	if given("endpoints") {
		if t.Endpoints = flags.Endpoints; len(t.Endpoints) == 0 {
			return t, usagef("--endpoints names no endpoint")
		}
	}
	if given("token") || given("token-file") {
		t.Token, t.TokenFile = flags.Token, flags.TokenFile
	}
	if given("cacert") {
		t.CACert = flags.CACert
	}
	if given("cert") {
		t.Cert = flags.Cert
	}
	if given("key") {
		t.Key = flags.Key
	}
	return t, nil
}

// tokenSource names the flag, the variable or the context from which c has taken the token of t.
func (c *connection) tokenSource(t contexts.Profile) string {
	switch env := c.app.environProfile(); {
	case c.flags.Token != "":
		return "--token"
	case c.flags.TokenFile != "":
		return "--token-file"
	case t.Token != env.Token || t.TokenFile != env.TokenFile:
		return "the context " + c.context
	case t.Token != "":
		return "SETT_TOKEN"
	}
	return "SETT_TOKEN_FILE"
}

// readCredential returns the bytes of a file with a token, a key or certificates. After it has read standard input, the command's
// own read of it fails. Otherwise the command would see an empty input, and put would store an empty value.
func (a *app) readCredential(path string) ([]byte, error) {
	if path != input.Stdin {
		return input.ReadFile(path)
	}
	if a.credential == nil {
		data, err := a.readFile(input.Stdin)
		if err != nil {
			return nil, err
		}
		a.credential = data
		a.in = usedInput{}
	}
	return a.credential, nil
}

// usedInput replaces standard input after readCredential has read it.
type usedInput struct{}

func (usedInput) Read([]byte) (int, error) {
	return 0, errors.New("a flag has read a token or a certificate from it; give that flag a file")
}
