package dev

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/kv"
)

// Options configure Run.
type Options struct {
	Nodes      int    // 1 to MaxNodes
	NodesGiven bool   // reject a stored cluster of another size
	Dir        string // "" means a temporary directory
	HTTPBase   int    // the first node's HTTP port; 0 picks free ports
	EtcdBase   int    // the same for etcd's API; a node whose port is in use does not serve it
	Program    string // the path of sett
	Environ    []string
	Out        io.Writer
}

const (
	// pollInterval is the interval at which sett dev asks the nodes that are starting.
	pollInterval = 25 * time.Millisecond
	// reportAfter is the time without progress after which sett dev prints why nodes are not ready.
	reportAfter = 10 * time.Second
	// stopTimeout is the time that the nodes have to stop before sett dev kills them.
	stopTimeout = 30 * time.Second
)

// cluster is a running cluster of processes. Only one goroutine may use it.
type cluster struct {
	out     io.Writer
	signals <-chan os.Signal // the first stops the nodes, the second kills them
	procs   []*process       // those that have not been received from exits
	exits   chan *process    // receives each process once, after it has ended

	options  Options
	dir      string
	plan     clusterPlan
	server   http.Server
	requests chan Request // nil until the cluster has an id
}

type process struct {
	node
	cmd    *exec.Cmd
	client *client.Client
	log    string
	err    error // the result of cmd.Wait
	up     bool  // it has responded to a request
	ready  bool
	why    string // why it is not ready
}

// Run runs a cluster until a signal arrives or ctx ends. Options that do not fit Dir give kv.ErrInvalidArgument.
func Run(ctx context.Context, o Options) (err error) {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	defer signal.Stop(signals)
	// The nodes must die with this process. Linux kills a child when the thread that started it
	// ends, so this goroutine must keep its thread.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	dir, temporary := o.Dir, o.Dir == ""
	if temporary {
		if dir, err = os.MkdirTemp("", "sett-dev-"); err != nil {
			return fmt.Errorf("create a temporary directory: %w", err)
		}
		defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	} else if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("create the data directory: %w", err)
	}
	lock, err := lockDir(dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	plan, err := makePlan(dir, o)
	defer plan.reserved.close()
	if err != nil {
		return err
	}
	if temporary && len(plan.Nodes) == 1 {
		// The node has no earlier life. At a port of the kernel's choice, it waits for no members of an earlier cluster.
		plan.Nodes[0].Raft = loopback(0)
	}
	kept := "kept at exit"
	if temporary {
		kept = "removed at exit"
	}
	fmt.Fprintf(o.Out, "Starting a cluster of %s in %s (%s)\n", cli.Counted(len(plan.Nodes), "node"), dir, kept)

	c := &cluster{out: o.Out, signals: signals, exits: make(chan *process, len(plan.Nodes))}
	c.options, c.dir, c.plan = o, dir, plan
	defer func() { err = cmp.Or(err, c.stop()) }()
	defer c.server.Close()
	for _, n := range plan.Nodes {
		if err := c.start(n); err != nil {
			return err
		}
	}
	if formed, err := c.form(ctx); err != nil || !formed {
		return err
	}
	c.welcome()
	return c.watch(ctx)
}

func (c *cluster) start(n node) error {
	o, dir, plan := c.options, c.dir, c.plan
	p := &process{node: n, log: filepath.Join(dir, n.ID+".log")}
	var err error
	if p.client, err = client.New(client.Config{Endpoints: []string{n.url()}, Timeout: time.Second}); err != nil {
		return err
	}
	log, err := os.OpenFile(p.log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return fmt.Errorf("open the log of %s: %w", n.ID, err)
	}
	defer log.Close() // the child has its own descriptor
	var gossip []string
	for _, m := range plan.Nodes {
		gossip = append(gossip, m.Gossip)
	}
	p.cmd = exec.Command(o.Program, "serve",
		"--id", n.ID, "--data-dir", filepath.Join(dir, n.ID),
		"--http-addr", n.HTTP, "--raft-addr", n.Raft, "--gossip-addr", n.Gossip,
		"--bootstrap-expect", strconv.Itoa(len(plan.Nodes)), "--join", strings.Join(gossip, ","),
		"--cluster-name", "sett-dev", "--log-format", "text", "--ignore-advice", "all")
	// The next run may have other ports, but a copy of the directory must not reach this cluster.
	place, _ := filepath.Abs(dir) // without it, the addresses still count
	p.cmd.Args = append(p.cmd.Args, "--home", fmt.Sprintf("dev-%x", crc32.ChecksumIEEE([]byte(place))))
	if n.etcd != "" {
		p.cmd.Args = append(p.cmd.Args, "--etcd-addr", n.etcd)
	}
	// SETT_ variables in the environment are settings for other nodes.
	p.cmd.Env = slices.DeleteFunc(slices.Clone(o.Environ), func(v string) bool { return strings.HasPrefix(v, "SETT_") })
	p.cmd.Stdout, p.cmd.Stderr = log, log
	p.cmd.SysProcAttr = childAttributes()
	if err := p.cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", n.ID, err)
	}
	c.procs = append(c.procs, p)
	fmt.Fprintf(c.out, "  %s  starting as process %d, log in %s\n", n.ID, p.cmd.Process.Pid, p.log)
	go func() {
		p.err = p.cmd.Wait()
		c.exits <- p
	}()
	return nil
}

// form waits until every node is ready. It returns false if a signal arrives or ctx ends first.
func (c *cluster) form(ctx context.Context) (bool, error) {
	fmt.Fprintln(c.out, "Waiting for the nodes to find each other and to elect a leader")
	tick := time.Tick(pollInterval)
	reported := time.Now()
	for {
		select {
		case <-ctx.Done():
			return false, nil
		case <-c.signals:
			return false, nil
		case p := <-c.exits:
			c.ended(p)
			return false, fmt.Errorf("%s stopped while starting (%s)", p.ID, p.end())
		case r := <-c.requests: // a node that an interrupted rolling restore has removed is never ready
			r.done <- c.replace(r)
		case <-tick:
		}
		progress, all := c.poll(ctx)
		c.listen()
		if all {
			return true, nil
		}
		if progress {
			reported = time.Now()
		} else if time.Since(reported) > reportAfter {
			reported = time.Now()
			for _, p := range c.procs {
				if !p.ready {
					fmt.Fprintf(c.out, "  %s  still waiting: %s\n", p.ID, p.why)
				}
			}
		}
	}
}

// poll polls the nodes that are not ready yet and prints their progress. all is true if every
// node is ready.
func (c *cluster) poll(ctx context.Context) (progress, all bool) {
	all = true
	for _, p := range c.procs {
		if p.ready {
			continue
		}
		if err := p.client.Ready(ctx); err == nil {
			p.up, p.ready, progress = true, true, true
			fmt.Fprintf(c.out, "  %s  ready\n", p.ID)
		} else {
			p.why, all = cmp.Or(kv.AsError(err).Msg, err.Error()), false
			if !p.up && p.client.Live(ctx) == nil {
				p.up, progress = true, true
				fmt.Fprintf(c.out, "  %s  listening on %s\n", p.ID, p.url())
			}
		}
	}
	return progress, all
}

// leader returns the id of the leader, or "" if no running node knows it.
func (c *cluster) leader(ctx context.Context) string {
	for _, p := range c.procs {
		if s, err := p.client.Status(ctx); err == nil && s.Leader != "" {
			return s.Leader
		}
	}
	return ""
}

func (c *cluster) welcome() {
	fmt.Fprintf(c.out, "Leader is %s. The cluster takes reads and writes on every node:\n\n", c.leader(context.Background()))
	var urls, etcd []string
	for _, p := range c.procs {
		fmt.Fprintf(c.out, "  %s  %s\n", p.ID, p.url())
		urls = append(urls, p.url())
		if p.etcd != "" {
			etcd = append(etcd, p.etcd)
		}
	}
	if len(etcd) > 0 {
		fmt.Fprintf(c.out, "\nClients of etcd connect to %s\n", strings.Join(etcd, ","))
	}
	if missing := len(urls) - len(etcd); missing > 0 {
		fmt.Fprintf(c.out, "\nThe port for etcd's API of %s is in use: choose other ports with --etcd-base\n",
			cli.Counted(missing, "node"))
	}
	fmt.Fprintf(c.out, `
The web console is at %s/console/

Try it:

  curl -X PUT --data-binary 'hello' %s/v1/kv/greeting
  curl %s/v1/kv/greeting
  sett status --endpoints %s

Ctrl-C stops all of it.
`, urls[0], urls[0], urls[len(urls)-1], strings.Join(urls, ","))
}

// watch prints changes of the leader and nodes that stop. It returns at a signal, or with an
// error if no node is left.
func (c *cluster) watch(ctx context.Context) error {
	tick := time.Tick(time.Second)
	leader, started := c.leader(ctx), len(c.procs)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-c.signals:
			return nil
		case p := <-c.exits:
			c.ended(p)
			fmt.Fprintf(c.out, "%s stopped (%s); %d of %d nodes left\n", p.ID, p.end(), len(c.procs), started)
			if len(c.procs) == 0 {
				return errors.New("no node is left; see their logs")
			}
		case r := <-c.requests:
			r.done <- c.replace(r)
		case <-tick:
			if now := c.leader(ctx); now != "" && now != leader {
				leader = now
				fmt.Fprintf(c.out, "Leader is %s\n", leader)
			}
		}
	}
}

func (c *cluster) ended(p *process) {
	p.client.Close()
	c.procs = slices.DeleteFunc(c.procs, func(other *process) bool { return other == p })
}

// stop sends SIGTERM to every running node and waits for them. It kills those that still run
// after stopTimeout, or at once if another signal arrives.
func (c *cluster) stop() error {
	if len(c.procs) == 0 {
		return nil
	}
	fmt.Fprintf(c.out, "\nStopping %s\n", cli.Counted(len(c.procs), "node"))
	c.signal(syscall.SIGTERM)
	timeout := time.After(stopTimeout)
	var failed error
	for len(c.procs) > 0 {
		select {
		case p := <-c.exits:
			c.ended(p)
			fmt.Fprintf(c.out, "  %s  stopped\n", p.ID)
			if p.err != nil && !p.terminated() {
				failed = errors.Join(failed, fmt.Errorf("%s did not stop cleanly (%s)", p.ID, p.end()))
			}
		case <-c.signals:
			c.signal(syscall.SIGKILL)
		case <-timeout:
			fmt.Fprintln(c.out, "Killing the nodes that did not stop in time")
			c.signal(syscall.SIGKILL)
		}
	}
	return failed
}

func (c *cluster) signal(s os.Signal) {
	for _, p := range c.procs {
		// An error means that the process has just ended. It arrives on c.exits.
		_ = p.cmd.Process.Signal(s)
	}
}

// terminated reports whether SIGTERM killed the process, because the process had not installed
// its signal handler yet.
func (p *process) terminated() bool {
	status, ok := p.cmd.ProcessState.Sys().(syscall.WaitStatus)
	return ok && status.Signaled() && status.Signal() == syscall.SIGTERM
}

// end describes how the process ended. If no signal killed it, the text includes the last line of
// its log.
func (p *process) end() string {
	if p.cmd.ProcessState.ExitCode() < 0 {
		return fmt.Sprintf("%v, log in %s", p.err, p.log)
	}
	return fmt.Sprintf("%v, %s, log in %s", p.cmd.ProcessState, lastLine(p.log), p.log)
}

// lastLine returns the last line of a log, which probably has the reason why the process ended.
func lastLine(file string) string {
	data, err := os.ReadFile(file)
	if err != nil {
		return err.Error()
	}
	data = bytes.TrimSpace(data)
	if len(data) == 0 {
		return "it logged nothing"
	}
	return string(data[bytes.LastIndexByte(data, '\n')+1:])
}
