package main

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

func TestTargetListsTheSameChangesAsItsCluster(t *testing.T) {
	long.Test(t)
	t.Parallel()
	target := t.TempDir()
	_, addr := serveNode(t, t.TempDir(), "--id", "n1", "--backup-target", target, "--backup-changes-interval", "250ms")
	run := matching(t, "SETT_ENDPOINTS="+addr, "SETT_TIMEOUT=1m")
	await := func(want string, args ...string) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		check.Must(t, blackbox.Await(ctx, want, func(context.Context) error {
			if r := runNoted(t, "", nil, args...); !strings.Contains(r.out+r.stderr, want) {
				return fmt.Errorf("%+v", r)
			}
			return nil
		}))
	}
	run("settings set undo-window 2d", exitDone, "") // it waits for the feature level
	await("the target has", "changes", target)
	run("put a/b/1 v", exitDone, "")
	admin := " --token " + run("auth enable", exitDone, "")
	for _, line := range []string{"put a/2 v", "put a/2 w", "del --prefix a/", "undo 5 --yes", "put t v --ttl 100ms"} {
		run(line+admin, exitDone, "")
	}
	await("expired t", "changes", target)
	for _, filter := range []string{
		"", "--keys -o json", "3..5", "--since 1h --limit 2", "--until 1h", "--prefix a/b/", "--match *2",
		"--author admin", "--kind expire", "--kind update,delete",
	} {
		want := run("changes "+filter+admin, exitDone, "")
		if got := matching(t)("changes "+target+" "+filter, exitDone, "up to revision 8"); got != want {
			t.Errorf("with %q the target has\n%s\nand the cluster\n%s", filter, got, want)
		}
	}
}

func TestChangesOfAnOlderTarget(t *testing.T) {
	t.Parallel()
	run := matching(t)
	run("changes testdata/target --kind delete -o raw", exitDone, "^6\t[^\t]+\t\tdeleted early\nsett: ")
	run("changes testdata/target --author admin", exitOther, "without authors")
	run("changes testdata/target --kind expire", exitOther, "each expiry as a delete")
	run("changes testdata/target --since soon", exitUsage, "--since")
	run("changes testdata/target shop/", exitUsage, "--prefix")
	run("changes testdata/missing", exitUsage, "no directory or bucket")
	run("changes "+t.TempDir(), exitOther, "no directory or bucket with scheduled backups")
}
