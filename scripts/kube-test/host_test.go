//go:build kube

// Package kubetest tests the release's files on three hosts with real systemd, containerd, kubelet and kubeadm.
// run.sh starts the hosts, and runs each test in the network namespace of their bridge.
//
// The programs are real, because an imitation of the kubelet would test only what its author expects of it.
package kubetest

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

const (
	// patience limits each command and each wait. It is generous, because the hosts share the machine's CPUs.
	patience = 10 * time.Minute
	// repository is where the hosts keep Sett's image for kubeadm.
	repository = "localhost/sett"
)

// host runs shell commands on a test host.
type host struct {
	t       *testing.T
	number  int
	prelude string
}

// hosts returns the first n hosts.
func hosts(t *testing.T, n int) []host {
	prelude := fmt.Sprintf("export REPOSITORY=%s VERSION=%s KUBE_VERSION=%s\n",
		repository, os.Getenv("VERSION"), os.Getenv("KUBE_VERSION"))
	var all []host
	for i := range n {
		all = append(all, host{t, i + 1, prelude})
	}
	return all
}

func firstHost(t *testing.T) host { return hosts(t, 1)[0] }

func (h host) name() string    { return fmt.Sprint("h", h.number) }
func (h host) address() string { return fmt.Sprint("10.77.0.", h.number) }

// with returns a host whose scripts begin with the definitions.
func (h host) with(definitions string) host {
	h.prelude += definitions + "\n"
	return h
}

// try runs a script until its first failure, and returns its standard output. The error has all output.
func (h host) try(script string) (string, error) {
	cmd := exec.Command("bash", "host.sh", "run", fmt.Sprint(h.number),
		"timeout", "--verbose", fmt.Sprint(patience.Seconds()), "bash", "-euo", "pipefail", "-c", h.prelude+script)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%w\n%s%s", err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

// run is try for a script that must succeed.
func (h host) run(script string) string {
	h.t.Helper()
	line, _, _ := strings.Cut(script, "\n")
	h.t.Logf("%s %s$ %.100s", time.Now().Format(time.TimeOnly), h.name(), line)
	out, err := h.try(script)
	must(h.t, err)
	return out
}

// refuses runs a script that must fail, with all the causes in its output.
func (h host) refuses(script string, causes ...string) {
	h.t.Helper()
	_, err := h.try(script)
	for _, cause := range causes {
		if err == nil || !strings.Contains(err.Error(), cause) {
			h.t.Fatalf("%s: got %v, want a failure with %q", script, err, cause)
		}
	}
}

// await repeats a script until it succeeds.
func (h host) await(script string) {
	h.t.Helper()
	await(h.t, h.name()+"$ "+script, func() error {
		_, err := h.try(script)
		return err
	})
}

// input returns the end of a command that gets text on its standard input.
func input(text string) string { return " <<'END'\n" + text + "\nEND\n" }

// await repeats check until it succeeds. It logs the error once a minute.
func await(t *testing.T, what string, check func() error) {
	t.Helper()
	deadline, report := time.After(patience), time.Tick(time.Minute)
	for err := check(); err != nil; err = check() {
		select {
		case <-deadline:
			t.Fatalf("gave up waiting for %s: %v", what, err)
		case <-report:
			t.Logf("waiting for %s: %v", what, err)
		case <-time.After(2 * time.Second):
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// step runs a subtest that the later ones build on.
func step(t *testing.T, name string, test func(*testing.T)) {
	if !t.Run(name, test) {
		t.FailNow()
	}
}
