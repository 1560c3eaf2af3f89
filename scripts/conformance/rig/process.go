package rig

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	procs "github.com/settkv/sett/scripts/conformance/rig/_procs"
)

// patience bounds every wait. It only turns a hang into a failure.
const patience = 3 * time.Minute

// Process is a program that runs until Kill is called or the test ends. Its process group ends with it.
type Process = procs.Process

// Spawn starts cmd. If the test fails, it shows the end of the output.
func Spawn(t *testing.T, cmd *exec.Cmd) *Process {
	t.Helper()
	return procs.Spawn(t, cmd)
}

// Must fails the test if err is not nil.
func Must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Await calls try until it succeeds.
func Await(t *testing.T, what string, try func(context.Context) error) {
	t.Helper()
	for end, tick := time.Now().Add(patience), time.Tick(50*time.Millisecond); ; <-tick {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		err := try(ctx)
		cancel()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("waiting for %s: %v", what, err)
		}
	}
}

// Output runs cmd and returns its standard output without the white space around it.
func Output(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", cmd, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// tools has the package of each tool of this module.
var tools = map[string]string{
	"etcd": "go.etcd.io/etcd/server/v3", "etcdctl": "go.etcd.io/etcd/etcdctl/v3", "etcdutl": "go.etcd.io/etcd/etcdutl/v3",
	"kube-apiserver": "k8s.io/kubernetes/cmd/kube-apiserver", "kubeadm": "k8s.io/kubernetes/cmd/kubeadm",
}

// Tools builds tools of this module, and returns a new directory that has them. `go tool` would compile all libraries again,
// with its own flags.
func Tools(t *testing.T, names ...string) string {
	t.Helper()
	dir := t.TempDir()
	for _, name := range names {
		Output(t, exec.Command("go", "build", "-ldflags=-s -w", "-o", filepath.Join(dir, name), tools[name]))
	}
	return dir
}

// Tool is Tools for one tool. It returns its path.
func Tool(t *testing.T, name string) string {
	t.Helper()
	return filepath.Join(Tools(t, name), name)
}

// Suite builds the tests of a package of another module as a program with the given name, and returns its path.
func Suite(t *testing.T, name, pkg string, flags ...string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	Output(t, exec.Command("go", append(append([]string{"test", "-c", "-vet=off", "-ldflags=-s -w", "-o", path}, flags...), pkg)...))
	return path
}

// Source returns the directory of a module.
func Source(t *testing.T, module string) string {
	t.Helper()
	return Output(t, exec.Command("go", "list", "-m", "-f", "{{.Dir}}", module))
}

// Alone returns a command that runs args with a network and a process table of its own. The network has only the loopback
// interface, so fixed ports are free there. All processes end with the command.
func Alone(t *testing.T, args ...string) *exec.Cmd {
	unshare := []string{"--net", "--pid", "--mount-proc", "--fork", "--kill-child"}
	if os.Geteuid() != 0 { // in a user namespace, root would lose its access to the files of other users
		unshare = append(unshare, "--map-root-user")
	}
	unshare = append(unshare, "sh", "-c", `ip link set lo up && "$@"`, "sh")
	cmd := exec.CommandContext(t.Context(), "unshare", append(unshare, args...)...)
	cmd.Env = procs.Command("unshare").Env
	return cmd
}

// Starter makes a command of a suite and its flags.
type Starter func(t *testing.T, args ...string) *exec.Cmd

// List returns the tests of a suite that match pattern. It fails the test if there is none.
func List(t *testing.T, suite, pattern string, start Starter) []string {
	t.Helper()
	names := strings.Fields(Output(t, start(t, suite, "-test.list", pattern)))
	if len(names) == 0 {
		t.Fatalf("no test of %s matches %s", suite, pattern)
	}
	return names
}

// Pass runs one test of a suite. It fails t if that test fails or skips itself.
func Pass(t *testing.T, suite, name string, start Starter) {
	t.Helper()
	out, err := start(t, suite, "-test.v", "-test.timeout=10m", "-test.run", "^"+name+"$").CombinedOutput()
	if err != nil || !strings.Contains(string(out), "--- PASS: "+name+" ") {
		t.Errorf("did not pass: %v\n%s", err, out[max(0, len(out)-20000):])
	}
}

// Each runs every test of a suite that matches pattern as a parallel subtest.
func Each(t *testing.T, suite, pattern string, start Starter) {
	t.Helper()
	for _, name := range List(t, suite, pattern, start) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			Pass(t, suite, name, start)
		})
	}
}
