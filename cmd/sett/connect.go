package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os/signal"
	"strings"
	"syscall"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/cli/contexts"
	"github.com/settkv/sett/internal/cli/survey"
	"github.com/settkv/sett/kv"
)

// connection holds the flags of every client command.
type connection struct {
	*printer
	cmd     *cobra.Command
	flags   contexts.Profile
	timeout string

	// resolve sets these from the flags, the environment and the context.
	context   string // the name of the context, or ""
	endpoints []string
	token     string
	tokenFrom string      // where a token that is not empty came from
	trust     *tls.Config // nil before resolve

	// limit is the value of --timeout. dial sets it.
	limit time.Duration
}

// connectionFlags adds the flags of a client command to cmd. Their defaults come from the
// environment and from the context.
func (a *app) connectionFlags(cmd *cobra.Command) *connection {
	c := &connection{printer: a.outputFlag(cmd), cmd: cmd}
	addProfileFlags(cmd, &c.flags, func(variable string) string { return " (environment: " + variable + ")" })
	timeout := cmp.Or(a.getenv("SETT_TIMEOUT"), client.DefaultTimeout.String())
	cmd.Flags().StringVar(&c.timeout, "timeout", timeout, "how long to try, retries included (environment: SETT_TIMEOUT)")
	cmd.Flags().Var((*nonEmpty)(&c.context), "context", "take endpoints, certificates and token from this context (environment: SETT_CONTEXT; default the current one)")
	// This hook replaces that of the root. It runs before the command reads its input, which may be a terminal.
	cmd.PersistentPreRunE = func(*cobra.Command, []string) error {
		a.parsed = true
		return cmp.Or(checkOutput(c.output), c.resolve())
	}
	a.connections = append(a.connections, c)
	return c
}

// resolve chooses the cluster and reads the credentials, once. A flag ranks above contexts and the environment.
func (c *connection) resolve() error {
	if c.trust != nil {
		return nil
	}
	name, t, err := c.app.chooseContext(c.context, c.flags.Endpoints)
	if err != nil {
		return err
	}
	if t, err = withFlags(c.cmd, t, c.flags); err != nil {
		return err
	}
	c.context, c.endpoints = name, t.Endpoints
	c.tokenFrom = c.tokenSource(t)
	if len(c.endpoints) == 0 {
		c.endpoints = []string{client.DefaultEndpoint}
	}
	c.token, c.trust, err = t.Credentials(c.app.readCredential)
	if err != nil && name != "" {
		return usagef("with the context %q: %w", name, err)
	}
	return asUsage(err)
}

// getenv returns a variable without the blanks and the line end around it. So a blank variable counts as unset.
func (a *app) getenv(name string) string {
	for _, kv := range a.environ {
		if v, ok := strings.CutPrefix(kv, name+"="); ok {
			return input.Secret(v)
		}
	}
	return ""
}

// positiveDuration parses text, the value of a flag.
func positiveDuration(flag, text string) (time.Duration, error) {
	d, err := config.ParseDuration(text)
	if err == nil && d == 0 {
		err = errors.New("want more than 0")
	}
	if err != nil {
		return 0, usagef("bad value %q for %s: %w", text, flag, err)
	}
	return d, nil
}

// dial returns a client for the given endpoints, or for those of the flags if there are none.
func (c *connection) dial(endpoints ...string) (cl *client.Client, err error) {
	c.limit, err = positiveDuration("--timeout (or SETT_TIMEOUT)", c.timeout)
	if err := cmp.Or(err, c.resolve()); err != nil {
		return nil, err
	}
	if len(endpoints) == 0 {
		endpoints = c.endpoints
	}
	cl, err = client.New(client.Config{Endpoints: endpoints, Timeout: c.limit, Token: c.token, TLS: c.trust})
	if err != nil {
		return nil, asUsage(err)
	}
	return cl, nil
}

// surveyor returns a surveyor of the endpoints of cl, which is a result of dial.
func (c *connection) surveyor(cl *client.Client) *survey.Surveyor {
	return &survey.Surveyor{Client: cl, Timeout: c.limit, Dial: c.dial, Warn: c.warn}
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

// nonEmpty is the value of a flag that must not be empty. An empty value is most likely an unset shell variable. Taken as
// a missing flag, it could restore all keys instead of those with a prefix, write a backup without encryption, or run the
// command of a watch for every key.
type nonEmpty string

func (s *nonEmpty) String() string { return string(*s) }
func (s *nonEmpty) Type() string   { return "string" }

func (s *nonEmpty) Set(v string) error {
	if v == "" {
		return errors.New("it is empty; give it a value, or leave the flag out")
	}
	*s = nonEmpty(v)
	return nil
}

// onceFlag adds the flag --idempotency-key to a write.
func onceFlag(cmd *cobra.Command, key *string) {
	cmd.Flags().Var((*onceKey)(key), "idempotency-key", "idempotency key: a retry with the same key returns the first result and changes nothing; without it, each run has a new key")
}

// onceKey is the value of --idempotency-key. It must not be empty, for example because of an unset shell variable: the
// client would generate a random key, and a retried command would write a second time.
type onceKey string

func (k *onceKey) String() string { return string(*k) }
func (k *onceKey) Type() string   { return "string" }

func (k *onceKey) Set(v string) error {
	if v == "" || len(v) > kv.MaxOnceKeyBytes || strings.ContainsFunc(v, unicode.IsControl) {
		return fmt.Errorf("want 1 to %d bytes, and no control characters", kv.MaxOnceKeyBytes)
	}
	*k = onceKey(v)
	return nil
}
