package procs

import (
	"errors"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestFreeAddrsDiffer(t *testing.T) {
	seen := map[string]bool{}
	for range 100 {
		ports, err := FreeAddrs(3)
		must(t, err)
		defer ReleaseAddrs(ports...)
		for _, p := range ports {
			if seen[p] {
				t.Fatalf("%s was given twice", p)
			}
			seen[p] = true
		}
	}
}

func TestReleasedPortsDoNotRunOut(t *testing.T) {
	for range portCount/10 + 1 {
		ports, err := FreeAddrs(10)
		must(t, err)
		ReleaseAddrs(ports...)
	}
}

func TestNodeGetsItsFlagsAndNoSettings(t *testing.T) {
	t.Setenv("SETT_ENDPOINTS", "a real cluster")
	n := NewCluster(t, "echo", 1).Nodes[0]
	n.AddFlags("--always")
	for _, flags := range [][]string{{"--once"}, nil} {
		must(t, n.Start(flags...))
		must(t, n.Wait())
	}
	if first, second, _ := strings.Cut(n.Output(), "\n"); !strings.HasSuffix(first, " --always --once") ||
		!strings.HasSuffix(second, " --always\n") {
		t.Errorf("the log of two runs is %q", n.Output())
	}
	if slices.Contains(n.Env, "SETT_ENDPOINTS=a real cluster") {
		t.Error("the node gets a setting of its parent")
	}
}

func TestKillEndsTheProcessGroup(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("SKIPPED: the test needs Linux")
	}
	r, w, err := os.Pipe()
	must(t, err)
	defer r.Close()
	cmd := Command("sh", "-c", "sleep 600 & echo; wait")
	cmd.Stdout = w
	p := Spawn(t, cmd)
	must(t, w.Close(), r.SetDeadline(time.Now().Add(time.Minute)))
	_, err = r.Read(make([]byte, 1))
	must(t, err)
	p.Kill()
	if _, err := io.ReadAll(r); err != nil || p.Running() {
		t.Errorf("the child of a killed process still has its output open: %v", err)
	}
}

// must is check.Must, which the module scripts/conformance can't import.
func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}
