package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv"
)

// connection holds the flags of every client command.
type connection struct {
	app       *app
	endpoints []string
	timeout   string
	output    string
	wide      bool // --output wide was given; output is outputTable then
	token     string
	// paths of PEM files
	cacert, cert, key string
}

// connectionFlags adds the flags of a client command to cmd. Their defaults come from the
// environment.
func (a *app) connectionFlags(cmd *cobra.Command) *connection {
	c := &connection{app: a}
	endpoints := []string{client.DefaultEndpoint}
	if list := splitList(a.getenv("SETT_ENDPOINTS")); len(list) > 0 {
		endpoints = list
	}
	timeout := cmp.Or(a.getenv("SETT_TIMEOUT"), client.DefaultTimeout.String())
	fs := cmd.Flags()
	fs.StringSliceVar(&c.endpoints, "endpoints", endpoints, "URLs of nodes, comma separated (environment: SETT_ENDPOINTS)")
	fs.StringVar(&c.timeout, "timeout", timeout, "how long to try, retries included (environment: SETT_TIMEOUT)")
	a.addOutputFlag(cmd, outputValue{&c.output, &c.wide})
	c.token = a.getenv("SETT_TOKEN")
	fs.Var((*secretFlag)(&c.token), "token", "bearer token (environment: SETT_TOKEN, which other users of this machine can't see)")
	fs.StringVar(&c.cacert, "cacert", a.getenv("SETT_CACERT"), "CA certificates that verify the nodes (environment: SETT_CACERT; default those of the system)")
	fs.StringVar(&c.cert, "cert", a.getenv("SETT_CERT"), "client certificate, for nodes that require one (environment: SETT_CERT)")
	fs.StringVar(&c.key, "key", a.getenv("SETT_KEY"), "private key of --cert (environment: SETT_KEY)")
	return c
}

// secretFlag is a text that help and error messages don't show.
type secretFlag string

func (f *secretFlag) String() string     { return "" }
func (f *secretFlag) Type() string       { return "string" }
func (f *secretFlag) Set(v string) error { *f = secretFlag(v); return nil }

// trust returns the TLS settings of the flags.
func (c *connection) trust() (*tls.Config, error) {
	t := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.cacert != "" {
		pem, err := os.ReadFile(c.cacert)
		if err != nil {
			return nil, usagef("--cacert: %w", err)
		}
		if t.RootCAs = x509.NewCertPool(); !t.RootCAs.AppendCertsFromPEM(pem) {
			return nil, usagef("--cacert: %s has no certificate in PEM", c.cacert)
		}
	}
	if c.cert != "" || c.key != "" {
		cert, err := tls.LoadX509KeyPair(c.cert, c.key)
		if err != nil {
			return nil, usagef("--cert and --key: %w", err)
		}
		t.Certificates = []tls.Certificate{cert}
	}
	return t, nil
}

func (a *app) getenv(name string) string {
	for _, kv := range a.environ {
		if v, ok := strings.CutPrefix(kv, name+"="); ok {
			return v
		}
	}
	return ""
}

func splitList(text string) []string {
	var list []string
	for _, item := range strings.Split(text, ",") {
		if item = strings.TrimSpace(item); item != "" {
			list = append(list, item)
		}
	}
	return list
}

// limit parses --timeout.
func (c *connection) limit() (time.Duration, error) {
	return positiveDuration("--timeout (or SETT_TIMEOUT)", c.timeout)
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
func (c *connection) dial(endpoints ...string) (*client.Client, error) {
	limit, err := c.limit()
	if err != nil {
		return nil, err
	}
	if len(endpoints) == 0 {
		endpoints = slices.DeleteFunc(slices.Clone(c.endpoints), func(s string) bool { return s == "" })
	}
	if len(endpoints) == 0 {
		return nil, usagef("--endpoints names no endpoint")
	}
	trust, err := c.trust()
	if err != nil {
		return nil, err
	}
	cl, err := client.New(client.Config{Endpoints: endpoints, Timeout: limit, Token: c.token, TLS: trust})
	if err != nil {
		return nil, usagef("%w", err)
	}
	return cl, nil
}

// do calls fn with a client and a context that ends after --timeout or at a signal.
func (c *connection) do(cmd *cobra.Command, fn func(context.Context, *client.Client) error) error {
	limit, err := c.limit()
	if err != nil {
		return err
	}
	return c.stream(cmd, func(ctx context.Context, cl *client.Client) error {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return fn(ctx, cl)
	})
}

// clientCommand adds the flags of a client command to cmd, which then calls run as do does.
func (a *app) clientCommand(cmd *cobra.Command, run func(context.Context, *connection, *client.Client, []string) error) *cobra.Command {
	conn := a.connectionFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return conn.do(cmd, func(ctx context.Context, cl *client.Client) error { return run(ctx, conn, cl, args) })
	}
	return cmd
}

// stream is like do, but the context ends only at a signal. --timeout bounds the start of each
// request.
func (c *connection) stream(cmd *cobra.Command, fn func(context.Context, *client.Client) error) error {
	if err := checkOutput(c.output); err != nil {
		return err
	}
	cl, err := c.dial()
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	return fn(ctx, cl)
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
	cmd.Flags().Var((*onceKey)(key), "idempotency-key", "idempotency key: a retry with the same key returns the first result and changes nothing (default random)")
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

// maxInputBytes bounds a value or a transaction in memory. The cluster's own limit is not higher.
const maxInputBytes = 64 << 20

// readInput reads all of r. It returns an error if r has more than maxInputBytes. name is for
// error messages.
func readInput(r io.Reader, name string) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, maxInputBytes+1))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	if len(data) > maxInputBytes {
		return nil, fmt.Errorf("%s has more than %d bytes: split it into several writes", name, maxInputBytes)
	}
	return data, nil
}
