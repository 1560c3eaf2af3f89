package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/snapshot/restore"
	"github.com/settkv/sett/snapshot/restore/remote"
	"github.com/settkv/sett/snapshot/restore/source"
)

// reporter shows the messages and the progress of a transfer on standard error.
type reporter struct {
	app *app
	// listing is set while keys are printed, whose lines a bar would break.
	listing bool
	// clearBar is nil before the first bar. An upload sets it from its own goroutine.
	clearBar atomic.Pointer[func() error]
}

func (r *reporter) Note(text string) {
	if clearBar := r.clearBar.Load(); clearBar != nil {
		_ = (*clearBar)() // an error affects only the display
	}
	fmt.Fprintln(r.app.err, "sett: "+text)
}

func (r *reporter) Warn(text string) { r.Note("warning: " + text) }

func (r *reporter) Progress(step string, total int64) (restore.Counter, func()) {
	if r.listing || !isTerminal(r.app.err) {
		return func(int64) {}, func() {}
	}
	bar := r.app.progressBar(step, cmp.Or(total, -1), true)
	r.clearBar.Store(new(bar.Clear))
	return func(n int64) { _ = bar.Add64(n) }, func() { _ = bar.Finish() } // errors affect only the display
}

func (r *reporter) HandOver(name, secret string) error {
	_, err := fmt.Fprintf(r.app.err, "sett: if you have no token of the old cluster, use the administrator's token %s "+
		"afterwards. It ends in a day; with it, sett token create makes a lasting one:\nSETT_TOKEN=%s\n", name, secret)
	return err
}

// transferFlags are the flags of every command that brings data into a running cluster.
type transferFlags struct {
	conn              *connection
	source            *sourceFlags
	prefix            string
	dryRun, list, yes bool
	force, keysOnly   bool
}

func (a *app) addTransferFlags(cmd *cobra.Command, verb string) *transferFlags {
	f := &transferFlags{conn: a.connectionFlags(cmd), source: a.addSourceFlags(cmd)}
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "only print what would change")
	cmd.Flags().Var((*nonEmpty)(&f.prefix), "prefix", verb+" only the keys with this prefix")
	cmd.Flags().BoolVar(&f.list, "list", false, "with --dry-run: name each key that would change")
	cmd.Flags().BoolVarP(&f.yes, "yes", "y", false, "don't show the changes and ask on a terminal")
	addAcceptFlags(cmd, &f.force, &f.keysOnly)
	return f
}

// addAcceptFlags adds the flags that lift the refusals of a transfer.
func addAcceptFlags(cmd *cobra.Command, force, keysOnly *bool) {
	cmd.Flags().BoolVar(force, "force", false, "go on although the input may lack keys or writes, or is otherwise refused")
	cmd.Flags().BoolVar(keysOnly, "keys-only", false,
		"leave out the tokens, users, policies, quotas and settings, even if that opens protected data")
}

// openTransfer is a transfer whose source is open. It must be closed.
type openTransfer struct {
	restore.Job
	conn   *connection
	client *client.Client
	keys   *keyPrinter
	close  func()
}

// open adds the flags to the preset in c, and opens the source. Signals end the process while it waits for input.
func (f *transferFlags) open(c source.Config) (_ *openTransfer, err error) {
	if f.list && !f.dryRun {
		return nil, usagef("--list needs --dry-run")
	}
	conn, o := f.conn, &c.Options
	o.Prefix, o.DryRun = f.prefix, f.dryRun
	o.Force = f.force
	if f.keysOnly {
		o.Setup, o.AllowOpen = restore.KeysOnly, true
	}
	o.Attended = isTerminal(conn.app.err)
	o.Confirm = conn.app.canAsk() && !f.yes && !slices.Contains(c.Addresses, input.Stdin)
	c.Client, err = conn.dial()
	if err != nil {
		return nil, err
	}
	src, release, err := f.source.open(c)
	if err != nil {
		c.Client.Close()
		return nil, err
	}
	report := f.source.report
	report.listing = f.list
	if !conn.cmd.Flags().Changed("list") { // scripts read the table of a dry run with files
		report.listing = f.dryRun && conn.printsTable() && (src.Describe().Target != nil || o.Mode == restore.AddMissing)
	}
	keys := &keyPrinter{connection: conn, list: report.listing, byPrefix: map[string]*restore.Changes{}}
	t := &openTransfer{conn: conn, client: c.Client, keys: keys, close: func() {
		release()
		c.Client.Close()
	}}
	to := remote.Cluster{Client: c.Client, Token: conn.token, Dial: conn.dialWith, Report: report}
	t.Job = restore.Job{Source: src, Destination: to, Options: *o, Report: report, Found: t.keys.found}
	return t, nil
}

// dialWith returns a client that uses another token.
func (c *connection) dialWith(token string) (*client.Client, error) {
	other := *c
	other.token, other.user = token, userFlags{}
	return other.dial()
}

// run plans the transfer, asks on a terminal, runs it, and prints the result.
func (t *openTransfer) run() error {
	plan, err := t.agree()
	if err == nil {
		_, err = t.carryOut(plan)
	}
	return err
}

// agree plans the transfer, and asks on a terminal.
func (t *openTransfer) agree() (plan *restore.Plan, err error) {
	var ask bool
	err = t.conn.prepareWith(t.client, func(ctx context.Context, _ *client.Client) (err error) {
		if err := t.conn.refuseTwoWriters(ctx, t.client); err != nil {
			return err
		}
		plan, err = t.Plan(ctx)
		if err == nil && plan.Asks() {
			ask, err = t.showPreview(ctx, plan)
		}
		return err
	})
	if err == nil && ask {
		err = t.conn.app.confirm() // here Ctrl-C ends the command
	}
	return plan, err
}

// carryOut runs a plan, and prints the result.
func (t *openTransfer) carryOut(plan *restore.Plan) (res restore.Result, err error) {
	err = t.conn.untilSignal(t.client, func(ctx context.Context, _ *client.Client) (err error) {
		res, err = t.Run(ctx, plan)
		if err != nil {
			return err
		}
		return t.printResult(plan, res)
	})
	return res, err
}
