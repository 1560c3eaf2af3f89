package main

import (
	"strings"
	"testing"

	"github.com/settkv/sett/test/long"
)

func TestQueueCommands(t *testing.T) {
	long.Test(t)
	t.Parallel()
	_, addr := serveNode(t, t.TempDir())
	const id = "1"
	put := program(t, "put", "a/take/_jobs/"+id, "hello", "--timeout", "30s", "--endpoints", "http://"+addr)
	if out, err := put.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"take a/take --ttl 1h --worker ada", 0, id + " 3 1\nhello"},
		{"take a/take --wait 10ms", exitNotFound, "no free job"},
		{"status a/take --output raw", 0, "0\t1\t0\n" + id + "\t3\t1\tada\t2"},
		{"extend a/take " + id + " 3 --ttl 2h", 0, "extended job"},
		{"release a/take " + id + " 3", 0, "released job"},
		{"finish a/take " + id + " 3", exitPrecondition, "is not held with the fence 3"},
		{"take a/take --attempts 1 --wait 0", exitNotFound, "no free job"},
		{"status a/take", 0, "0 waiting, 0 taken, 1 dead"},
		{"retry a/take " + id, 0, "returned job"},
		{"take a/take --ttl 1h --output json", 0, `"fence":9,"attempt":1,"value":"hello"}`},
		{"release a/take " + id + " 9 --reason bounced", exitUsage, "add --dead"},
		{"release a/take " + id + " 9 --dead --delay 1s", exitUsage, "--delay or --dead"},
		{"release a/take " + id + " 9 --dead --reason bounced\x1b", 0, "gave up job"},
		{"status a/take", 0, `"bounced\x1b"`},
		{"retry a/take", exitUsage, "or --all"},
		{"retry a/take --all", 0, "returned 1 job\n"},
		{"take a/take --ttl 1h", 0, id + " 12 1\n"},
		{"release a/take " + id + " 12 --delay 1h", 0, "released job"},
		{"add a/take hello --delay 1h --ttl 2h --content-type text/plain --output json", 0, `"key":"a/take/_jobs/`},
		{"add a/take hello --delay soon", exitUsage, "--delay"},
		{"status a/take", 0, "0 waiting, 0 taken, 0 dead, 2 delayed"},
		{"list --output raw", 0, "a/take\t0\t2\t0\t0\t\n"},
		{"finish a/take " + id + " 0", exitUsage, "FENCE"},
		{"take a --ttl 1h --lease 1", exitUsage, "one of the two"},
		{"status a/status", 0, "0 waiting"},
		{"add a/ v", exitUsage, "ends in a slash"},
	} {
		cmd := program(t, strings.Fields("queue "+c.args+" --timeout 30s --endpoints http://"+addr)...)
		out, _ := cmd.CombinedOutput()
		if code := cmd.ProcessState.ExitCode(); code != c.code || !strings.Contains(string(out), c.want) {
			t.Errorf("sett queue %s: %d %q, want %d %q", c.args, code, out, c.code, c.want)
		}
	}
}

func TestJobWithAnyIDCanBeFinished(t *testing.T) {
	long.Test(t)
	t.Parallel()
	_, addr := serveNode(t, t.TempDir())
	run := func(args ...string) string {
		t.Helper()
		out, err := program(t, append([]string{"--timeout", "30s", "--endpoints", "http://" + addr}, args...)...).Output()
		if err != nil {
			t.Fatalf("sett %q: %v", args, err)
		}
		return string(out)
	}
	for _, id := range []string{"report 2027.pdf", "-Nx3abc", `SALES\ada`, "--help", `"quoted"`, "a\tb\n", "\xff", ""} {
		run("put", "--", "q/_jobs/"+id, "")
		words := strings.Fields(run("queue", "take", "q"))
		run("queue", "finish", "q", words[0], words[1])
		if got := run("queue", "list", "--output", "raw"); len(words) != 3 || got != "" {
			t.Errorf("the id %q is printed as %q, and the queues are %q", id, words, got)
		}
	}
	run("put", "--", `q/_jobs/"quoted"`, "")
	run("queue", "finish", "q", `"quoted"`, strings.Fields(run("queue", "take", "q"))[1]) // as from JSON
}
