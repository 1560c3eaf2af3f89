package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/contexts"
	"github.com/settkv/sett/cmd/sett/status"
	"github.com/settkv/sett/cmd/sett/switchover"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/wire"
)

func (a *app) standbyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "standby",
		Short: "Follow a live etcd or another cluster, and switch over from it",
		Long: `A standby is a cluster that copies every change of its source, and serves only stale reads.
In all these commands but unfence, --endpoints names the standby. If it names two clusters,
the first one that responds counts; unfence and forget then fail.`,
	}
	cmd.AddCommand(a.followCommand(), a.standbyStatusCommand(), a.switchCommand(), a.unfenceCommand(), a.forgetCommand())
	return cmd
}

func (a *app) standbyStatusCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show how far a standby is behind, and when it last equalled its source",
		Long: `Show how far a standby is behind, and when it last equalled its source. The exit code is 1
if it is copying, stuck, far behind or different, and during a switch.`,
		Args: cobra.NoArgs,
	}
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, _ []string) error {
		conn.knowsStandby = true
		st, err := cl.Standby(ctx)
		if err != nil {
			return err
		}
		return conn.printStandby(st)
	})
}

// printStandby prints st, and returns an error if the cluster needs attention.
func (c *connection) printStandby(st kv.StandbyStatus) error {
	err := c.printResult(wire.NewStandby(st), cmp.Or(st.Phase, "none"), switchover.Line(st, time.Now()))
	for _, f := range st.Findings {
		if f.Gravity != kv.GravityGrave { // the problem names those
			fmt.Fprintf(c.app.err, "sett: %s: %s: %s\n", f.Gravity, f.Message, f.Remedy)
		}
	}
	return cmp.Or(err, switchover.Trouble(st))
}

// noteStandby says once on standard error that the results of cl came from a cluster that takes no writes.
func (c *connection) noteStandby(cl *client.Client) {
	phase := cl.StandbyPhase()
	if phase == kv.StandbyNone || c.knowsStandby {
		return
	}
	c.knowsStandby = true
	role := "a standby, whose data may lag behind its source"
	if phase == kv.StandbyFenced {
		role = "fenced by its standby, and takes no writes"
	}
	fmt.Fprintf(c.app.err, "sett: this cluster is %s; see sett standby status\n", role)
}

// save is like stream, for a command that saves the data. It fails afterwards on a standby that needs attention, or a
// nightly job would save the same old data unnoticed. The exception is --since REVISION at a fenced site, which saves
// its last writes for a merge.
func (c *connection) save(fn func(context.Context, *client.Client) error) error {
	return c.stream(func(ctx context.Context, cl *client.Client) error {
		if err := fn(ctx, cl); err != nil {
			return err
		}
		if since := c.cmd.Flag("since"); since != nil && cl.StandbyPhase() == kv.StandbyFenced {
			if _, err := input.Revision(since.Value.String()); err == nil {
				return nil
			}
		}
		err := status.CheckStandby(ctx, cl)
		if c.saves != nil {
			err = cmp.Or(err, c.saves.CheckStandby())
		}
		if err != nil {
			return fmt.Errorf("the data is saved, but may be out of date: %w", err)
		}
		return nil
	})
}

// peerFlags say how the nodes of one cluster of Sett reach another.
type peerFlags struct {
	contexts.Profile
	name string // of the flag with the endpoints; it begins those of the others
}

func (f *peerFlags) add(cmd *cobra.Command, name, usage string) {
	f.name = name
	flags := cmd.Flags()
	flags.Var((*listFlag)(&f.Endpoints), name, usage)
	flags.Var((*nonEmpty)(&f.CACert), name+"-cacert", "file with the CA certificates that verify the nodes of --"+name)
	flags.Var((*nonEmpty)(&f.Cert), name+"-cert", "file with the client certificate for --"+name)
	flags.Var((*nonEmpty)(&f.Key), name+"-key", "file with the key of --"+name+"-cert")
	flags.Var((*nonEmpty)(&f.TokenFile), name+"-token-file",
		"file with an administrator's token for --"+name+" (environment: "+f.variable()+" has the token itself)")
}

func (f *peerFlags) variable() string { return "SETT_" + strings.ToUpper(f.name) + "_TOKEN" }

func (f *peerFlags) hasFiles() bool { return cmp.Or(f.CACert, f.Cert, f.Key, f.TokenFile) != "" }

// read reads the files of the flags.
func (f *peerFlags) read(conn *connection) (src kv.StandbySource, err error) {
	p := f.Profile
	if p.TokenFile == "" {
		p.Token = conn.app.getenv(f.variable())
	}
	if conn.cmd.Flags().Changed(f.name) {
		if len(p.Endpoints) == 0 {
			return src, usagef("--%s names no endpoint", f.name)
		}
		p.Endpoints, err = p.URLs()
		if err != nil {
			return src, usagef("--%s: %w", f.name, err)
		}
	}
	src, err = p.StandbySource(conn.files, "--"+f.name+"-")
	return src, asUsage(err)
}
