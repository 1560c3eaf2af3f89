package main

import (
	"strings"
	"testing"

	"github.com/settkv/sett/internal/testing/long"
)

func TestQueueCommands(t *testing.T) {
	long.Test(t)
	t.Parallel()
	_, addr := serveNode(t, t.TempDir())
	const id = "0000000000000002"
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"add a/take hello", 0, id + "\n"},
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
		{"finish a/take " + id + " 9", 0, "finished job"},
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
