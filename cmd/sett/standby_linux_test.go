package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/faultnet"
	"github.com/settkv/sett/test/long"
)

func TestStandbyRejectsBadFlagsBeforeAnyRequest(t *testing.T) {
	t.Parallel()
	o := operator{t, t.TempDir(), []string{"SETT_ENDPOINTS=" + faultnet.DeadAddr(t)}}
	for line, want := range map[string]string{
		"follow":                                   "either --from-etcd or --from",
		"follow --from a --from-etcd b":            "either --from-etcd or --from",
		"follow --from ,":                          "names no endpoint",
		"follow --from a --etcd-user u":            "need --from-etcd",
		"follow --from a --from-token-file DIR/no": "--from-token-file: ",
		"follow --from-etcd a --from-key k":        "--etcd-",
		"follow --from-etcd a --etcd-cert c":       "--etcd-cert and --etcd-key",
		"switch --abort --force":                   "not both",
		"switch --force --run true":                "neither --run",
		"switch --yes --run DIR/absent":            "not found.*nothing was changed",
	} {
		o.run("standby "+line, exitUsage, want)
	}
}

func TestShellLineIsCheckedButNotRun(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	check.Must(t, os.WriteFile(filepath.Join(dir, "a b"), nil, 0o700))
	check.Must(t, os.WriteFile(filepath.Join(dir, "plain"), nil, 0o600))
	for line, ok := range map[string]bool{
		`"$D/a b" x`: true, `X=$D; $X/a\ b`: true, `cd $D && touch ran`: true, `for i in 1; do :; done`: true,
		`X=$(touch $D/ran) true`: true, "`touch $D/ran`": true, `(true)`: true, "# a comment\ntrue": true,
		`sh $D/plain`: true, `sh -c true`: true, `sh absent.sh`: false,
		`$D/plain`: false, `$D`: false, `X=1 no-such-program a`: false, `'./absent';true`: false, `echo "`: false,
	} {
		if err := cli.CheckShellLine(t.Context(), line, []string{"D=" + dir}); (err == nil) != ok {
			t.Errorf("%s: %v", line, err)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "ran")); err == nil {
		t.Error("a check has run a command")
	}
}

func TestSourceGetsTheAddressesOfAllMembers(t *testing.T) {
	members := []kv.Member{{HTTPAddr: "a:1"}, {HTTPAddr: "b:1"}, {}}
	got := backEndpoints([]string{"https://127.0.0.1:1", "https://a:1"}, members)
	if !slices.Equal(got, []string{"https://a:1", "https://b:1"}) {
		t.Error(got)
	}
}

func TestStandbyFollowsAClosedClusterAndSwitches(t *testing.T) {
	long.Test(t)
	t.Parallel()
	east := newOperator(t, t.TempDir()).closed()
	node, addr := serveNode(t, t.TempDir(), "--id", "n1")
	from, token := strings.TrimPrefix(east.env[0], "SETT_ENDPOINTS="), strings.TrimPrefix(east.env[2], "SETT_TOKEN=")
	west := operator{t, east.dir, []string{"SETT_ENDPOINTS=" + addr, "SETT_TIMEOUT=1m", "SETT_FROM_TOKEN=" + token}}
	allSay := func(o operator, code int, pattern string) {
		t.Helper()
		for _, line := range []string{"status", "status -o json", "health", "health --cluster", "standby status"} {
			o.run(line, code, pattern)
		}
	}
	east.do("put k old")
	for range 2 {
		west.run("standby follow --from "+from, exitDone, "(?s)^following Sett .*requires tokens like its source")
	}
	west.run("health", exitOther, "state of the standby is unknown")
	west.env = append(west.env, "SETT_TOKEN="+token)
	west.run("get k", exitUnavailable, "is a standby.*--consistency stale")
	west.run("get k --consistency stale", exitDone, "^old.*this cluster is a standby")
	west.run("put k new", exitUnavailable, "standby")
	west.run("standby status -o json", exitDone, `^\{"phase":"following","kind":"sett"`)
	allSay(west, exitDone, "is a standby|^following")
	west.do("backup DIR/sound --consistency stale")
	for _, line := range []string{"undo --since 1h --prefix k --dry-run", "restore DIR/sound --dry-run"} {
		if all := west.run(line+" --endpoints "+addr+","+from, exitDone, "(?s).*")[0]; strings.Contains(all, "a standby") {
			t.Errorf("the source has served %s: %s", line, all)
		}
	}

	east.run("standby switch --yes", exitOther, "to the standby")
	west.run("standby switch", exitUsage, "(?s)1 key was equal.*give --yes")
	west.onTerminal("standby switch", "n", exitOther, "Go on.*nothing was changed")
	west.run("standby switch --force --yes", exitOther, "still responds")
	west.run("standby switch --yes --run false", exitOther, "--run failed.*source is fenced.*again.*--abort")
	allSay(west, exitOther, "switch")
	allSay(east, exitOther, "fenced")
	east.do("backup --since 1 DIR/last --consistency stale")
	east.run("backup DIR/nightly --consistency stale", exitOther, "may be out of date")
	east.run("standby unfence", exitUsage, "(?s)BOTH WILL TAKE WRITES.*give --yes")
	west.run("standby unfence --yes", exitOther, "is a standby")
	east.run("standby switch --abort", exitOther, "give --endpoints of its standby.*"+addr)
	west.do("standby switch --abort")
	east.do("put k again")
	east.run("standby switch --yes", exitOther, "to the standby")

	west.run("standby switch --yes --run false", exitOther, "source is fenced")
	west.onTerminal("standby switch --run true", "y", exitDone, "drained")
	west.run("standby switch --run false", exitDone, "^nothing to do.*to switch back.*"+from)
	west.do("put k new")
	east.await("get k --consistency stale", "^new")

	check.Must(t, node.Process.Signal(syscall.SIGTERM))
	east.await("standby status", "could not")
	allSay(east, exitOther, "standby")
	east.run("backup DIR/stuck --consistency stale", exitOther, "(?s)^saved.*may be out of date")
	east.run("export --consistency stale", exitOther, `(?s)"end":true.*may be out of date`)
	container := operator{t, "", []string{"SETT_HTTP_ADDR=" + strings.TrimPrefix(from, "http://")}}
	container.run("health", exitDone, "^ready")
	east.await("standby switch --force --yes", "(?s)^forced.*after revision 4 are missing.*WILL BE FENCED")
	east.do("put k forced")
	allSay(east, exitDone, "")
}
