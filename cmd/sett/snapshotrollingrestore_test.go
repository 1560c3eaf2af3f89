package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

func TestGuessesLeadToRollingRestore(t *testing.T) {
	t.Chdir(t.TempDir()) // the package's own directory has one with the name rolling
	for _, line := range []string{
		"restore --rolling f", "restore rolling f", "rolling-restore f",
		"snapshot restore --rolling f", "snapshot restore rolling", "snapshot rolling restore f",
	} {
		r := sett(t, "", nil, strings.Fields(line)...)
		if r.code != exitUsage || !strings.Contains(r.stderr, "sett snapshot rolling-restore") {
			t.Errorf("%s: %+v", line, r)
		}
	}
}

func TestDirectoryOfAnotherClusterReplacesNoKeys(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	earlier, later := newOperator(t, dir), newOperator(t, dir)
	earlier.do("put day monday", "snapshot rolling DIR", "restore DIR")
	later.do("restore DIR", "put day tuesday") // it was empty
	file := later.run("restore DIR --yes", exitOther, `another cluster.*name the file (\S+)`)[1]
	later.run("get day", exitDone, "tuesday")
	later.do("restore --yes " + file)
	later.run("get day", exitDone, "monday")
}

// keepCounting increments a key until verify is called, which checks that no acknowledged increment is lost.
func keepCounting(t *testing.T, cl *client.Client) (verify func()) {
	ctx, stop := context.WithCancel(t.Context())
	count, ended := 0, make(chan error, 1)
	go func() {
		var err error
		for ; err == nil && wait.For(ctx, 20*time.Millisecond); count++ {
			_, err = cl.Incr(t.Context(), "count", 1, client.WriteOptions{})
		}
		ended <- err
	}()
	return func() {
		stop()
		must(t, <-ended)
		item, _, err := cl.Get(t.Context(), "count", kv.ReadOptions{})
		if string(item.Value) != fmt.Sprint(count) {
			t.Errorf("the count is %q after %d increments: %v", item.Value, count, err)
		}
	}
}

func TestRollingRestoreContinuesAfterInterruptions(t *testing.T) {
	long.Test(t)
	t.Parallel()
	dev := startDev(t, os.TempDir(), "--http-base", "0", "--data-dir", t.TempDir())
	urls, dir, state := dev.endpoints(3), t.TempDir(), t.TempDir()
	cl, err := client.New(client.Config{Endpoints: urls, Timeout: time.Minute})
	must(t, err)
	defer cl.Close()
	env := []string{"SETT_ENDPOINTS=" + strings.Join(urls, ",")}
	for _, line := range []string{"put a saved", "snapshot rolling " + dir, "put a later", "transfer-leader node3"} {
		if r := sett(t, "", env, strings.Fields(line)...); r.code != exitDone {
			t.Fatalf("%s: %+v", line, r)
		}
	}
	wantA := func(want string) {
		t.Helper()
		if got := sett(t, "", env, "get", "a").out; strings.TrimSpace(got) != want {
			t.Fatalf("a is %q, want %q", got, want)
		}
	}
	stdin, release, err := os.Pipe()
	must(t, err)
	defer stdin.Close()
	defer release.Close()
	start := func(flags ...string) *devRun { // the only endpoint is the node that leaves first
		cmd := program(t, "snapshot", "rolling-restore", dir, "--timeout=1m")
		if !slices.Contains(flags, "--state-dir") {
			flags = append(flags, "--state-dir", state, "--endpoints", urls[0])
		}
		cmd.Args, cmd.Stdin = append(cmd.Args, flags...), stdin
		return follow(t, cmd)
	}
	ends := func(run *devRun, lastLine string, code int) {
		t.Helper()
		run.until(lastLine)
		if err := run.cmd.Wait(); run.cmd.ProcessState.ExitCode() != code {
			t.Fatalf("%v, want exit code %d: %q", err, code, run.all)
		}
	}
	ends(start("--dry-run"), "would add 0, change 1", exitDone)
	ends(start("--replace", "no-such-program"), "not found", exitOther)
	ends(start("--replace", "sh no-such-script"), "nothing was changed.*no-such-script", exitOther)
	wantA("later")

	killed := start("--replace", "echo replacing; read line; :")
	killed.until("^replacing")
	verify := keepCounting(t, cl)
	must(t, killed.cmd.Process.Kill())
	killed.cmd.Wait()
	failing := start("--replace", "exit 42; :")
	failing.until("waiting for another rolling restore")
	release.Close()
	ends(failing, "the replacement of its disk failed", 42)

	elsewhere := start("--state-dir", t.TempDir(), "--endpoints", strings.Join(urls, ","))
	ends(elsewhere, "another machine.*--continue", exitOther)

	must(t, os.Chtimes(dir, time.Time{}, time.Unix(1, 0))) // from here on, only the cluster's hash identifies the backup
	interrupted := start()
	interrupted.until(`\[2/3\] node\d has left`)
	must(t, interrupted.cmd.Process.Signal(os.Interrupt))
	ends(interrupted, "interrupted. The data is restored", exitOther)
	sett(t, "", env, "transfer-leader")
	ends(start(), "the rolling restore is complete", exitDone)

	verify()
	wantA("saved")
	must(t, dev.end())
	for n := range 3 {
		if got := strings.Count(strings.Join(dev.all, "\n"), fmt.Sprintf("node%d gets an empty", n+1)); got != 1 {
			t.Errorf("node%d got %d disks", n+1, got)
		}
	}
}
