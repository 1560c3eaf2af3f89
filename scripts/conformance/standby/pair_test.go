package standby

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/settkv/sett/scripts/conformance/rig"
	procs "github.com/settkv/sett/scripts/conformance/rig/_procs"
)

// pair is a source and its standby.
type pair struct {
	t               *testing.T
	source, standby *site
}

// newPair starts a source, and a cluster of Sett with the same certificates.
func newPair(source *site, size int) pair {
	return pair{source.t, source.start(), newSett(source.t, size, source.certs).start()}
}

// command returns a command whose variables lead sett to the standby.
func (p pair) command(name string, args ...string) *exec.Cmd {
	s := p.standby
	cmd := s.Command(name, args...)
	if s.certs != "" {
		cmd.Env = append(cmd.Env, "SETT_CACERT="+s.pem("ca"), "SETT_CERT="+s.pem("client"), "SETT_KEY="+s.pem("client-key"))
	}
	return cmd
}

// run runs sett standby, and returns all its output.
func (p pair) run(args ...string) (string, error) {
	if user := p.standby.user; user != "" {
		args = append(args, "--user", user+":"+password)
	}
	cmd := p.command(sett(p.t), append([]string{"standby"}, args...)...)
	process, err := procs.Start(cmd, p.t.TempDir()+"/output")
	rig.Must(p.t, err)
	limit := 3 * time.Minute // a stuck switch waits without end
	if os.Getenv("STANDBY_MEASURE") != "" {
		limit = 20 * time.Minute
	}
	defer time.AfterFunc(limit, process.Kill).Stop()
	err = process.Wait()
	return process.Output(), err
}

func (p pair) must(args ...string) {
	p.t.Helper()
	out, err := p.run(args...)
	p.t.Logf("sett standby %s:\n%s", args[0], out)
	rig.Must(p.t, err)
}

func (p pair) fails(text string, args ...string) {
	p.t.Helper()
	out, err := p.run(args...)
	p.t.Logf("sett standby %s:\n%s", args[0], out)
	if err == nil || !strings.Contains(out, text) {
		p.t.Fatalf("got %v, want a failure with %q", err, text)
	}
}

func (p pair) followArgs() []string {
	s := p.source
	if !s.isEtcd {
		return []string{"follow", "--from", strings.Join(s.URLs(), ",")}
	}
	args := []string{"follow", "--from-etcd", strings.Join(s.endpoints(), ",")}
	if s.certs != "" {
		args = append(args, "--etcd-cacert", s.pem("ca"), "--etcd-cert", s.pem("client"), "--etcd-key", s.pem("client-key"))
	}
	if s.user != "" {
		args = append(args, "--etcd-user", s.user+":"+password)
	}
	return args
}

func (p pair) follow(more ...string) {
	p.t.Helper()
	p.must(append(p.followArgs(), more...)...)
	p.standby.user = p.source.user
}

// awaitEqual waits until both sides have the same data, and returns it.
func (p pair) awaitEqual() (want []string) {
	p.t.Helper()
	rig.Await(p.t, "equal data", func(context.Context) (err error) {
		want, err = p.source.data()
		return errors.Join(err, has(p.standby, want))
	})
	return want
}

func has(s *site, want []string) error {
	if s.follows() { // a switch compares the leases
		want = slices.DeleteFunc(slices.Clone(want), func(line string) bool { return strings.HasPrefix(line, "lease ") })
	}
	got, err := s.data()
	if diff := cmp.Diff(want, got); err == nil && diff != "" {
		return fmt.Errorf("the data differs (-want +got):\n%s", diff)
	}
	return err
}

func (p pair) awaitProblem(text string) {
	p.t.Helper()
	rig.Await(p.t, text, func(context.Context) error {
		out, err := p.run("status")
		if err == nil || !strings.Contains(out, text) {
			return errors.New(out)
		}
		p.t.Log(out)
		return nil
	})
}

// logged reports whether a node of the standby has logged text.
func (p pair) logged(text string) bool {
	for _, n := range p.standby.Nodes {
		if strings.Contains(n.Output(), text) {
			return true
		}
	}
	return false
}

// interruptSwitch leaves the source fenced, and the standby drained.
func (p pair) interruptSwitch() {
	p.t.Helper()
	p.fails("--abort", "switch", "--yes", "--run", "exit 3")
	p.source.wantFenced()
}
