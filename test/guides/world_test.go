package guides

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

// home is the operator's home and working directory.
const home = "/run/home"

var work string // for the binary

var program = sync.OnceValues(func() (string, error) {
	path := filepath.Join(work, "sett")
	return path, procs.Build(context.Background(), path)
})

func TestMain(m *testing.M) {
	var err error
	if work, err = os.MkdirTemp("", "sett-guides"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(work)
	long.Parallel(5) // the tests mostly wait
	m.Run()
}

// world is the operator's machine.
type world struct {
	t   *testing.T
	ctx context.Context
}

// inWorld calls test in another process, which runs under testdata/world.
func inWorld(t *testing.T, tools []string, test func(world)) {
	t.Helper()
	long.Test(t)
	if os.Getenv("GUIDES_WORLD") != "" {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
		defer cancel()
		t.Cleanup(func() { logHosts(t) })
		test(world{t, ctx})
		return
	}
	for _, tool := range tools {
		_, err := exec.LookPath(tool)
		long.Need(t, tool, err, exec.ErrNotFound)
	}
	if _, err := procs.Run(t.Context(), "unshare", "--net", "--mount", "ip", "link", "add", "type", "veth"); err != nil {
		t.Skipf("SKIPPED: the test needs namespaces: %v", err)
	}
	t.Parallel()
	bin, err := program()
	check.Must(t, err)
	cmd := exec.CommandContext(t.Context(), "bash", "testdata/world", bin,
		os.Args[0], "-test.timeout=25m", "-test.run=^"+t.Name()+"$")
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	check.Must(t, cmd.Run())
}

func logHosts(t *testing.T) {
	if t.Failed() {
		out, err := procs.Run(context.Background(), "sh", "-c", "tail -n 15 /run/hosts/*.log")
		t.Log(out, err)
	}
}

// try runs a script, and returns its standard output.
func (w world) try(script string) (string, error) {
	cmd := procs.Command("bash", "-euo", "pipefail", "-c", script)
	cmd.Dir = home
	out, err := procs.Output(w.ctx, cmd)
	return strings.TrimSpace(out), err
}

// sh is try for a script that must succeed.
func (w world) sh(script string) string {
	w.t.Helper()
	out, err := w.try(script)
	if err != nil {
		w.t.Fatalf("%v\n%s", err, out)
	}
	return out
}

// prints checks that a script succeeds, and that its output contains want.
func (w world) prints(want, script string) {
	w.t.Helper()
	if out := w.sh(script); !strings.Contains(out, want) {
		w.t.Fatalf("%s\nprints %.2000q, want %q", script, out, want)
	}
}

// fails checks that a script fails, and that its error contains want.
func (w world) fails(want, script string) {
	w.t.Helper()
	out, err := w.try("exec 2>&1\n" + script)
	if err == nil || !strings.Contains(out, want) {
		w.t.Fatalf("%s\nprints %.2000q (%v), want a failure with %q", script, out, err, want)
	}
}

// await repeats a script until it succeeds.
func (w world) await(script string) {
	w.t.Helper()
	check.Must(w.t, blackbox.Await(w.ctx, script, func(context.Context) error {
		_, err := w.try(script)
		return err
	}))
}

// blocks returns the shell blocks under a heading of a page in docs/run.
func (w world) blocks(page, heading string) []string {
	w.t.Helper()
	return w.blocksIn("sh", page, heading)
}

func (w world) blocksIn(language, page, heading string) (scripts []string) {
	w.t.Helper()
	text, err := os.ReadFile(filepath.Join("../../docs/run", page))
	check.Must(w.t, err)
	_, section, _ := strings.Cut(string(text), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	for _, m := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(section, -1) {
		scripts = append(scripts, m[1])
	}
	if len(scripts) == 0 {
		w.t.Fatalf("%s has no commands under %q", page, heading)
	}
	return scripts
}

// follow runs those blocks in one shell.
func (w world) follow(page, heading string) string {
	w.t.Helper()
	return w.sh("exec 2>&1\n" + strings.Join(w.blocks(page, heading), "\n"))
}
