package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/cmd/sett/switchover"
	"github.com/settkv/sett/internal/certs"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore/source"
)

const (
	// copyPoll is the time between two requests for the progress of a copy, and copyReport between two lines in a log.
	copyPoll   = 100 * time.Millisecond
	copyReport = 5 * time.Second
)

// following is a run of sett standby follow.
type following struct {
	conn    *connection
	etcd    etcdImport
	from    peerFlags
	discard bool
	replace bool
	// rolledBack skips checkRollback.
	rolledBack bool
}

func (a *app) followCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "follow",
		Short: "Make an empty cluster the standby of a live etcd, or of another cluster",
		Long: `Make an empty cluster a standby, and wait for its first copy. Its nodes store the source's
endpoints and credentials, and go on following after this command has ended. The standby
gets the source's users and tokens, and requires tokens if the source does.

Run it again to replace the endpoints and the credentials, or to copy anew after a
comparison has found a difference.

A source of Sett has one standby. With --replace, it stops supplying its present one.`,
		Example: `  sett standby follow --from-etcd https://etcd-1:2379 --etcd-cacert ca.crt
  sett standby follow --from https://east-1:8080 --from-token-file east.token`,
		Args: cobra.NoArgs,
	}
	f := &following{conn: a.connectionFlags(cmd)}
	f.conn.knowsStandby = true
	cmd.Flags().Var((*nonEmpty)(&f.etcd.endpoints), "from-etcd", "follow the etcd at these endpoints, comma separated")
	f.etcd.addLoginFlags(cmd)
	f.from.add(cmd, "from", "follow the cluster of Sett at these URLs, comma separated")
	cmd.Flags().BoolVar(&f.discard, "discard", false, "replace the standby's data although the source went back in time")
	cmd.Flags().BoolVar(&f.replace, "replace", false, "take the place of the source's present standby")
	cmd.Flags().BoolVar(&f.rolledBack, "rolled-back", false,
		"with --discard: go on although this site was rolled back to older disks")
	cmd.RunE = func(*cobra.Command, []string) error {
		src, err := f.source()
		if err != nil {
			return err
		}
		src.Discard, src.Replace = f.discard, f.replace
		return f.conn.atOneSite(anySite, func(ctx context.Context, cl *client.Client) error {
			return f.run(ctx, cl, src)
		})
	}
	return cmd
}

// source reads the credentials for the source.
func (f *following) source() (src kv.StandbySource, err error) {
	switch err := f.etcd.checkFlags(f.conn.cmd, nil); {
	case f.etcd.wanted() == f.conn.cmd.Flags().Changed("from"):
		return src, usagef("name the source with either --from-etcd or --from")
	case err != nil:
		return src, err
	case !f.etcd.wanted():
		return f.from.read(f.conn)
	case f.from.hasFiles():
		return src, usagef("--from-etcd takes its credentials from the flags --etcd-…")
	}
	login, err := f.etcd.login(f.conn)
	if err != nil {
		return src, err
	}
	src, err = f.etcd.certificates(f.conn.app.getenv).StandbySource(f.conn.files, "--etcd-")
	src.Kind, src.Endpoints = kv.SourceEtcd, login.Endpoints
	src.User, src.Password = login.User, login.Password
	return src, asUsage(err)
}

func (f *following) run(ctx context.Context, cl *client.Client, src kv.StandbySource) error {
	// The standby closes when it gets the source's users. The credentials for the source then hold there too.
	other := *f.conn
	other.token = src.Token
	other.user.name, other.user.password = src.User, src.Password
	copied, err := other.dial()
	if err != nil {
		return err
	}
	defer copied.Close()
	ask := func(call func() (kv.StandbyStatus, error)) (kv.StandbyStatus, error) {
		st, err := call()
		closed := err != nil && kv.AsError(err).Code == kv.CodeUnauthenticated
		if closed && cl != copied && cl.StandbyPhase() != kv.StandbyNone {
			fmt.Fprintln(f.conn.app.err, "sett: the standby requires tokens like its source; use the source's tokens or users")
			cl = copied
			return call()
		}
		return st, err
	}
	if err := f.checkRollback(ctx, cl, src); err != nil {
		return err
	}
	follow := func() (kv.StandbyStatus, error) { return cl.Follow(ctx, src) }
	st, err := ask(follow)
	for errors.Is(err, kv.ErrTimeout) && wait.For(ctx, copyPoll) {
		fmt.Fprintln(f.conn.app.err, "waiting: "+cli.Line(err))
		st, err = ask(follow)
	}
	if err != nil && cl == copied && kv.AsError(err).Code == kv.CodeUnauthenticated {
		return fmt.Errorf("%w; the standby may not have copied this token: give an older one, or run sett auth recover", err)
	}
	if err != nil {
		return err
	}
	show, done := f.conn.app.progressLine(copyReport)
	// A problem may pass, or be left from before this command. It counts once nothing has advanced for --timeout.
	for advanced := time.Now(); err == nil && switchover.Trouble(st) != nil && time.Since(advanced) < f.conn.limit; {
		show(switchover.Line(st, time.Now()))
		wait.For(ctx, copyPoll)
		last := st
		st, err = ask(func() (kv.StandbyStatus, error) { return cl.Standby(ctx) })
		if switchover.Advances(last, st) {
			advanced = time.Now()
		}
	}
	done()
	if err != nil {
		return fmt.Errorf("%w; the standby goes on, and sett standby status shows its progress",
			cmp.Or(context.Cause(ctx), err))
	}
	if st.Phase == kv.StandbyNone {
		return errors.New("the cluster is no longer a standby: somebody has switched it")
	}
	return f.conn.printStandby(st)
}

// checkRollback returns an error if the copy would discard writes that the merge of an incremental backup misses.
func (f *following) checkRollback(ctx context.Context, cl *client.Client, src kv.StandbySource) error {
	if !src.Discard || src.Kind != kv.SourceSett || f.rolledBack {
		return nil
	}
	trust, err := certs.SourceConfig(src, new(atomic.Bool))
	if err != nil {
		return err
	}
	writer, err := client.New(client.Config{Endpoints: src.Endpoints, Timeout: f.conn.limit, TLS: trust, Token: src.Token})
	if err != nil {
		return err
	}
	defer writer.Close()
	switch back, err := source.RolledBack(ctx, cl, writer); {
	case back:
		return errors.New("nothing was discarded: this site was rolled back to before the common revision, so a backup " +
			"with --since may lack some of its writes; import a full backup of it at the source, resolve the conflicts, " +
			"and repeat with --rolled-back")
	case err != nil: // the history may be compacted, or only the nodes may reach the source
		fmt.Fprintf(f.conn.app.err, "sett: the two sites could not be compared (%s); if this one was rolled back to "+
			"older disks, only a full backup has all its writes: see sett backup --replaced\n", cli.Line(err))
	}
	return nil
}
