package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/cli/advice"
	"github.com/settkv/sett/node"
)

// stopTimeout bounds an orderly stop. Container runtimes and service managers must wait longer
// before they kill the process.
const stopTimeout = 25 * time.Second

func (a *app) serveCommand() *cobra.Command {
	var show bool
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Run one node of a cluster",
		Long: `Run one node of a cluster until SIGTERM or SIGINT, which stop it gracefully: it
finishes requests and transfers leadership. A second signal ends it at once. SIGHUP
reopens the audit log and reads the TLS files again.

Every setting is also an environment variable (--raft-addr is SETT_RAFT_ADDR) and a
key of the YAML file of --config; the order of precedence is flag, environment, file.`,
		Args: cobra.NoArgs,
	}
	config.AddFlags(cmd.Flags())
	cmd.Flags().BoolVar(&show, "print-config", false, "print each setting with its value and source, and exit")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		catchHangups()
		loaded, err := config.Load(config.Sources{Flags: cmd.Flags(), Environ: a.environ})
		if err != nil {
			return usagef("%w", err)
		}
		loaded.KeepID(node.StoredID(loaded.Config.DataDir))
		if show {
			limitMemory(cmd.Context(), slog.New(slog.DiscardHandler))
			node.FitDefaults(loaded)
			return loaded.Print(a.out)
		}
		o := node.Options{Logger: newLogger(a.err, loaded.Config), Exit: a.fatal}
		report := func(ctx context.Context, n *node.Node) {
			a.systemd(o.Logger).follow(ctx, n.Replica().Ready, leaderPatience)
		}
		if err := serve(cmd.Context(), loaded, o, report); err != nil {
			return wholeCause(err)
		}
		return nil
	}
	return cmd
}

// fatal prints err as one line and ends the process. The goroutine that finds the error must call
// it directly, because libraries may panic if that goroutine continues.
func (a *app) fatal(err error) {
	fmt.Fprintln(a.err, "sett: the node stopped itself: "+advice.Line(wholeCause(err)))
	os.Exit(exitOther)
}

// wholeCause returns err as a plain error, so that advice.Line prints its internal cause too. The operator of a node needs
// the cause, for example the log entry that could not be applied. The exit code is then always 1.
func wholeCause(err error) error { return errors.New(err.Error()) }

// newLogger returns a logger that writes to w in the configured format.
func newLogger(w io.Writer, c config.Config) *slog.Logger {
	options := &slog.HandlerOptions{Level: c.LogLevel}
	if c.LogFormat == config.LogText || c.LogFormat == config.LogAuto && isTerminal(w) {
		return slog.New(slog.NewTextHandler(w, options))
	}
	return slog.New(slog.NewJSONHandler(w, options))
}

// serve runs a node until a signal arrives or ctx ends. o.Exit must end the process. serve calls
// opened in a goroutine once the node listens, and waits for it before it stops the node.
func serve(ctx context.Context, loaded *config.Loaded, o node.Options, opened func(context.Context, *node.Node)) error {
	log := o.Logger
	o.Version, o.Traces = buildVersion(), true
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	defer signal.Stop(signals)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stopped := make(chan struct{})
	defer close(stopped)
	go func() {
		select {
		case s := <-signals:
			log.Info("stopping", "signal", s.String())
		case <-stopped:
			return
		}
		cancel()
		select {
		case s := <-signals:
			// Acknowledged writes are on disk. The next start only has to recover the databases.
			log.Warn("stopping at once", "signal", s.String())
			os.Exit(exitOther)
		case <-stopped:
		}
	}()

	for _, w := range loaded.Warnings {
		log.Warn("setting", "warning", w)
	}
	limitMemory(ctx, log)
	node.FitDefaults(loaded)
	adviseHugePages()
	if addr := loaded.Config.DebugAddr; addr != "" {
		debug, err := serveDebug(addr)
		if err != nil {
			return err
		}
		defer debug.Close()
	}
	for {
		if err := runNode(ctx, loaded.Config, o, opened); err != nil || ctx.Err() != nil {
			return err
		}
	}
}

// runNode runs a node until ctx ends or the node asks for a restart.
func runNode(ctx context.Context, cfg config.Config, o node.Options, opened func(context.Context, *node.Node)) error {
	log := o.Logger
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	n, err := openNode(ctx, cfg, o)
	switch {
	case errors.Is(err, context.Canceled) && ctx.Err() != nil:
		log.Info("stopped while starting")
		return nil
	case err != nil:
		return err
	}
	var reporter sync.WaitGroup
	reporter.Go(func() { opened(ctx, n) })
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-hangups:
			n.Reload()
		case <-n.Restart():
			cancel()
		case <-n.Done():
			return fmt.Errorf("the node stopped itself: %w", n.Err())
		}
	}
	reporter.Wait()
	stopCtx, done := context.WithTimeout(context.Background(), stopTimeout)
	defer done()
	if err := n.Shutdown(stopCtx); err != nil {
		return fmt.Errorf("stop the node: %w", err)
	}
	log.Info("stopped")
	return nil
}

// startGrace is how long openNode waits for node.Open to return after ctx has ended.
const startGrace = time.Second

// openNode calls node.Open, but returns at most startGrace after ctx has ended. To open a big store can take long, and
// the process may end in the middle of it without losing data.
func openNode(ctx context.Context, cfg config.Config, o node.Options) (*node.Node, error) {
	type result struct {
		n   *node.Node
		err error
	}
	opened := make(chan result, 1)
	go func() {
		n, err := node.Open(ctx, cfg, o)
		opened <- result{n, err}
	}()
	select {
	case r := <-opened:
		return r.n, r.err
	case <-ctx.Done():
	}
	select {
	case r := <-opened:
		return r.n, r.err
	case <-time.After(startGrace):
		return nil, ctx.Err()
	}
}
