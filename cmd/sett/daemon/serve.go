package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/logging"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
)

// stopTimeout bounds an orderly stop. Container runtimes and service managers must wait longer
// before they kill the process.
const stopTimeout = 25 * time.Second

// exitFailure is the exit code of a node that does not stop in order.
const exitFailure = 1

// Process describes the process in which a node runs.
type Process struct {
	Version        string
	Stdout, Stderr io.Writer
	Terminal       bool   // Stderr is a terminal
	NotifySocket   string // of systemd; empty without it
}

// Options returns the options of a node, or of a tool for its data directory, that logs to p.Stderr.
func (p Process) Options(c config.Config) node.Options {
	options := &slog.HandlerOptions{Level: c.LogLevel}
	out := &logging.Writer{Out: p.Stderr}
	p.Stderr = out // for fatal
	log := slog.New(slog.NewJSONHandler(out, options))
	if c.LogFormat == config.LogText || c.LogFormat == config.LogAuto && p.Terminal {
		log = slog.New(slog.NewTextHandler(out, options))
	}
	out.Resumed = func(dropped int) { log.Error("the reader of this log had stalled", "lost_lines", dropped) }
	return node.Options{Logger: slog.New(uniqueKeys{Handler: log.Handler()}), Version: p.Version, Exit: p.fatal}
}

// Serve runs a node until a signal arrives or ctx ends.
func (p Process) Serve(ctx context.Context, loaded *config.Loaded) error {
	o := p.Options(loaded.Config)
	return Run(ctx, loaded, o, func(ctx context.Context, n *node.Node) {
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() { warnOfOverridden(ctx, n, loaded, o.Logger) })
		p.systemd(o.Logger).follow(ctx, n.Ready, leaderPatience)
	})
}

// warnOfOverridden logs the cluster's settings that override the node's own. It first waits until the node has all of them,
// which needs feature level 3, or until ctx ends.
func warnOfOverridden(ctx context.Context, n *node.Node, loaded *config.Loaded, log *slog.Logger) {
	for slices.ContainsFunc(n.Replica().Ready(), func(c kv.Check) bool { return !c.OK }) || n.Replica().Settings().MaxRevisionKeys == 0 {
		if !wait.For(ctx, time.Second) {
			return
		}
	}
	for _, w := range loaded.Overridden(n.Replica().Settings()) {
		log.Warn("setting", "warning", w)
	}
}

// fatal prints err as one line and ends the process. The goroutine that finds the error must call
// it directly, because libraries may panic if that goroutine continues.
func (p Process) fatal(err error) {
	fmt.Fprintln(p.Stderr, "sett: the node stopped itself: "+cli.OneLine(err.Error()))
	os.Exit(exitFailure)
}

// Run runs a node until a signal arrives or ctx ends. o.Exit must end the process. Run calls
// opened in a goroutine once the node listens, and waits for it before it stops the node.
func Run(ctx context.Context, loaded *config.Loaded, o node.Options, opened func(context.Context, *node.Node)) error {
	log := o.Logger
	o.Traces = true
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
			os.Exit(exitFailure)
		case <-stopped:
		}
	}()

	for _, w := range loaded.Warnings {
		log.Warn("setting", "warning", w)
	}
	LimitMemory(ctx, log)
	node.FitDefaults(loaded)
	adviseHugePages(loaded.Config.Badger.BlockCacheBytes)
	defer tuneCollector()()
	if addr := loaded.Config.DebugAddr; addr != "" {
		debug, err := serveDebug(addr)
		if err != nil {
			return err
		}
		defer debug.Close()
		log.Info("serving profiles", "url", "http://"+debug.Addr+"/debug/pprof/")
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
	opened := make(chan result, 2) // the first result counts
	go func() {
		n, err := node.Open(ctx, cfg, o)
		opened <- result{n, err}
	}()
	giveUp := func() { opened <- result{err: ctx.Err()} }
	defer context.AfterFunc(ctx, func() { time.AfterFunc(startGrace, giveUp) })()
	r := <-opened
	return r.n, r.err
}
