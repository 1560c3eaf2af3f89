package main

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/cmd/sett/status"
	"github.com/settkv/sett/cmd/sett/switchover"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// switching is a run of sett standby switch.
type switching struct {
	conn              *connection
	line              string // of --run
	abort, force, yes bool
	allowUnfit        bool
	back              peerFlags
}

func (a *app) switchCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "switch",
		Short: "Make a standby take the writes of its source",
		Long: `Compare all keys, and ask. Then fence the source, copy its last changes, run --run, and
make the standby take writes. At no moment do both clusters take writes.

--run leads the clients to the standby. If the source is etcd, it must also stop every
member. A source that is Sett becomes the standby. It reaches this cluster at the members'
addresses with this command's credentials, unless the flags --back… give others.
The syntax of --run and its first program are checked before the fence.

After an interruption the source stays fenced. Run the command again to finish, which
repeats --run, or give --abort.

--force is for a source that is lost. If a source of Sett returns, this cluster fences it.
So never use --force for a drill. After the loss of both sites, --force makes a restored
cluster pass /readyz?active.`,
		Example: `  sett standby switch --run ./repoint-and-stop-etcd.sh
  sett standby switch --abort`,
		Args: cobra.NoArgs,
	}
	s := &switching{conn: a.connectionFlags(cmd)}
	s.conn.knowsStandby = true
	flags := cmd.Flags()
	flags.Var((*nonEmpty)(&s.line), "run", "shell command to run while neither cluster takes writes")
	flags.BoolVar(&s.abort, "abort", false, "end an unfinished switch, and give the source its writes back")
	flags.BoolVar(&s.force, "force", false, "take writes although the other cluster is lost, with its last writes")
	flags.BoolVar(&s.allowUnfit, "allow-unfit", false,
		"switch although the standby lacks some of the source's tokens and settings")
	flags.BoolVarP(&s.yes, "yes", "y", false, "don't ask; needed without a terminal")
	s.back.add(cmd, "back", "URLs at which the source's nodes reach this cluster, comma separated")
	cmd.RunE = func(*cobra.Command, []string) error {
		if err := s.checkFlags(); err != nil {
			return err
		}
		back, err := s.back.read(s.conn)
		if err != nil {
			return err
		}
		return s.conn.atOneSite(onlyStandby, func(ctx context.Context, cl *client.Client) error {
			return s.run(ctx, cl, back)
		})
	}
	return cmd
}

func (s *switching) checkFlags() error {
	switch {
	case s.abort && s.force:
		return usagef("give --abort or --force, not both")
	case (s.abort || s.force) && (s.line != "" || s.back.hasFiles() || s.back.Endpoints != nil):
		return usagef("--abort and --force take neither --run nor --back…")
	case s.line == "":
		return nil
	case strings.TrimSpace(s.line) == "":
		return usagef("--run names no command")
	}
	if err := cli.CheckShellLine(s.conn.cmd.Context(), s.line, s.conn.app.environ); err != nil {
		return usagef("--run: %w; nothing was changed", err)
	}
	return nil
}

func (s *switching) run(ctx context.Context, cl *client.Client, back kv.StandbySource) error {
	o := &switchover.Operator{
		Cluster: cl, Log: s.conn.app.err, Confirm: s.confirm, AllowUnfit: s.allowUnfit,
		Back: func(ctx context.Context) (*kv.StandbySource, error) { return s.conn.completeBack(ctx, cl, back) },
	}
	do := o.Switch
	switch {
	case s.abort:
		do = o.Abort
	case s.force:
		do = o.Force
	case s.line != "":
		o.Run = s.runLine
	}
	res, err := do(ctx)
	if err != nil {
		return err
	}
	return s.conn.printDone(struct {
		wire.Standby
		PauseSeconds float64 `json:"pause_seconds,omitzero"`
	}{wire.NewStandby(res.Status), res.Pause.Seconds()}, "%s", res.Sentence)
}

func (s *switching) confirm(ctx context.Context) error {
	if s.yes {
		return nil
	}
	if !s.conn.app.canAsk() {
		return usagef("nothing was changed; without a terminal, give --yes")
	}
	answer := make(chan error, 1)
	go func() { answer <- s.conn.app.confirm() }() // after a signal, it ends with the process
	select {
	case err := <-answer:
		return err
	case <-ctx.Done():
		return errors.New("interrupted; nothing was changed")
	}
}

// runLine runs --run. Its output goes to standard error, because standard output has the result.
func (s *switching) runLine(ctx context.Context) error {
	a, cmd := s.conn.app, cli.ShellCommand(ctx, s.line)
	cmd.Env = a.environ
	cmd.Stdout, cmd.Stderr = verbatim(a.err), verbatim(a.err)
	return cmd.Run()
}

// completeBack fills the gaps of back with the way in which cl reaches its cluster.
func (c *connection) completeBack(
	ctx context.Context, cl *client.Client, back kv.StandbySource,
) (*kv.StandbySource, error) {
	own, err := c.profile.StandbySource(c.files, "--")
	if err != nil {
		return nil, err
	}
	back.CA = cmp.Or(back.CA, own.CA)
	back.Cert, back.Key = cmp.Or(back.Cert, own.Cert), cmp.Or(back.Key, own.Key)
	if back.Token == "" {
		back.Token = own.Token
		back.User, back.Password = c.user.name, c.user.password
	}
	if back.Endpoints != nil {
		return &back, nil
	}
	info, err := cl.Cluster(ctx)
	back.Endpoints = backEndpoints(cl.Endpoints(), info.Members)
	return &back, err
}

// backEndpoints returns the given endpoints and those of all members. It leaves out loopback addresses if there are
// others, because at the source they lead to its own nodes.
func backEndpoints(given []string, members []kv.Member) []string {
	all := slices.Clone(given)
	for _, m := range members {
		if u := status.Advertised(m, given[0]); u != "" && !slices.Contains(all, u) {
			all = append(all, u)
		}
	}
	remote := slices.DeleteFunc(slices.Clone(all), func(endpoint string) bool {
		u, err := url.Parse(endpoint)
		return err != nil || config.IsLoopback(u.Host)
	})
	if len(remote) == 0 {
		return all
	}
	return remote
}
