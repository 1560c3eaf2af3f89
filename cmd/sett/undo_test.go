package main

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

// matching returns a function that checks the exit code of a command line, and that its output and its messages match
// a pattern.
func matching(t *testing.T, env ...string) func(line string, code int, pattern string) string {
	return func(line string, code int, pattern string) string {
		t.Helper()
		line, in, _ := strings.Cut(line, " <")
		r := runNoted(t, in, env, strings.Fields(line)...)
		if r.code != code || !regexp.MustCompile(pattern).MatchString(r.out+r.stderr) {
			t.Fatalf("%s: %+v, want exit code %d and %s", line, r, code, pattern)
		}
		return strings.TrimSpace(r.out)
	}
}

func TestChangesAndUndo(t *testing.T) {
	t.Parallel()
	_, addr := serveNode(t, t.TempDir(), "--id", "n1")
	run := matching(t, "SETT_ENDPOINTS="+addr, "SETT_TIMEOUT=1m")
	run("settings set undo-window 2d", exitDone, `undo-window +48h`) // it waits for the feature level
	for _, key := range []string{"shop/orders", "shop/\x1b[2J", "secret"} {
		run("put -- "+key+" old", exitDone, "")
	}
	run("del --prefix shop/ --dry-run", exitDone, "shop/orders")
	run("del secret --dry-run", exitUsage, "need --prefix")
	run("del --prefix shop/", exitDone, "^deleted 2 keys at revision 5\n.*sett undo 5\n$")
	run("put shop/orders new", exitDone, "")
	run("changes --prefix shop/ --since 1h --kind delete --keys", exitDone,
		`^REVISION +TIME +BY +CHANGE\n5 +[-\d]+ [:\d]+ +127\.0\.0\.1 +deleted 2 keys in shop/\n  delete  "shop/\\x1b\[2J"\n  delete  shop/orders\n$`)
	run("history shop/orders --limit 1", exitDone, `\n6 +put .* "new" .* 127\.0\.0\.1\n$`)
	run("get shop/orders --at now", exitDone, "^newsett: .* is revision 6\n$")
	shown := strings.Join(strings.Fields(run("changes 5", exitDone, ""))[5:7], "T")
	run("changes --since "+shown+" --until "+shown, exitDone, "deleted 2 keys")
	run("changes --prefix shop/*", exitUsage, "--match")
	run("ls --at 1h --count", exitDone, "^0\n")
	run("get secret --at 5", exitUsage, "want a time")

	run("undo", exitUsage, "a revision or --since")
	run("undo shop/", exitUsage, "give keys with --prefix")
	run("undo 5 <y", exitPrecondition, `(?s)skip +shop/orders.*nothing was changed.*--partial`)
	run("undo 5 --yes", exitPrecondition, `nothing was changed.*shop/orders.*--partial`)
	run("undo 5 --prefix shop/o --overwrite <y", exitPrecondition, `part of revision 5; give --partial`)
	run("undo 5 --prefix shp/ --yes", exitNotFound, "no change matches")
	run("undo 5 --partial", exitOther,
		`(?s)skip +shop/orders.*1 key would return, 1 key would be skipped.*Go on.*nothing was changed`)
	run("undo 5 --strict --yes", exitPrecondition, "nothing was changed")
	run("revert 5", exitUsage, "unknown command")
	run("rollback 5", exitUsage, "unknown command")
	run("undo 5 --partial <no", exitOther, "nothing was changed")
	run("undo 5 --dry-run --yes", exitPrecondition, "1 key would return")
	run("undo 5 --partial <Y\r\n", exitDone, "1 key returned, 1 key skipped. To take this back: sett undo 7")
	run("undo 5 --yes --partial", exitPrecondition, "changed again since")
	run("undo 7 --yes -o json", exitDone, `"action":"remove"}\n{"end":true,"from":7,"to":7,"removed":1,"revisions":\[8\]}`)
	run("undo 5..8 --yes", exitDone, "1 key returned, 1 key reverted")
	run("get shop/orders", exitDone, "^old$")

	admin := " --token " + run("auth enable", exitDone, "")
	run("policy put shop --allow shop/=read,write,watch"+admin, exitDone, "")
	till := " --token " + run("token create till --policy shop"+admin, exitDone, "")
	run("put shop/orders wrong"+till, exitDone, "revision 10")
	run("put secret new"+admin, exitDone, "")
	run("changes --author till -o raw"+admin, exitDone, "^10\t[^\t]+\ttill\tupdated shop/orders\n$")
	run("changes 10..11 -o raw"+till, exitDone, "^10\t[^\t]+\t\tupdated shop/orders\n$")
	run("history shop/orders --limit 1 -o json"+till, exitDone, `"time":"[^"]+"}\n$`)
	for token, author := range map[string]string{admin: "till", till: ""} {
		if e := firstEvent(t, addr, strings.Fields(token)[1], 10); e == nil || e.Time.IsZero() || e.Author != author {
			t.Errorf("a watch shows %+v, want a time and the author %q", e, author)
		}
	}
	run("changes --author admin"+till, exitOther, "permission audit")
	run("undo --since 1h --dry-run"+till, exitOther, "no permission to delete")
	run("undo 10..11 --yes"+till, exitDone, `^1 key reverted\.`)
	run("get secret"+admin, exitDone, "^new$")
	run("changes --limit 1"+admin, exitDone, `till \(undo\)`)

	run("compact now"+admin, exitDone, "revision 12")
	run("undo 12 --yes"+admin, exitOther, "begins with the result of revision 12 of 2")
	run("status"+admin, exitDone, "the history has the changes after revision 12 of 2")

	run("put shop/leased v --lease "+run("lease grant --ttl 1h -o raw"+admin, exitDone, "")+admin, exitDone, "")
	run("put shop/big "+strings.Repeat("v", 2000)+admin, exitDone, "")
	run("del --prefix shop/"+admin, exitDone, "sett undo 15")
	run("settings set max-value-bytes 1500"+admin, exitDone, "")
	run("undo 15 --yes --partial"+till, exitDone,
		`(?s)shop/big +\(larger.*shop/leased +\(its lease belongs.*2 keys returned, 2 keys skipped`)
	run("undo 15 --yes --partial"+admin, exitDone, "1 key returned, 1 key skipped")
}

func TestInterruptedUndoKeepsItsHistory(t *testing.T) {
	t.Parallel()
	_, addr := serveNode(t, t.TempDir(), "--id", "n1")
	run := matching(t, "SETT_ENDPOINTS="+addr, "SETT_TIMEOUT=1m")
	run("settings set undo-window=2d max-request-bytes=1MiB max-value-bytes=512KiB", exitDone, "")
	for _, key := range []string{"a", "b", "c"} {
		run("put shop/"+key+" <"+strings.Repeat("v", 400<<10), exitDone, "")
	}
	run("del --prefix shop/", exitDone, "revision 5")
	admin := " --token " + run("auth enable", exitDone, "")
	token := func(name, prefix string) string {
		run("policy put "+name+" --allow "+prefix+"=read,write"+admin, exitDone, "")
		return " --token " + run("token create "+name+" --policy "+name+admin, exitDone, "")
	}
	shop := token("shop", "shop/")
	run("quota set shop/ --keys 1"+admin, exitDone, "")
	run("undo 5 --yes"+shop, exitOther, "quota")
	run("pins -o raw"+admin, exitDone, "^$")
	run("quota set shop/ --keys 2"+admin, exitDone, "")
	run("undo 5 --yes"+shop, exitOutcomeUnknown, "2 keys were undone")
	// These undos don't finish the first one.
	run("undo 5 --yes"+token("other", "other/"), exitNotFound, "nothing to undo")
	run("undo 5 --yes --partial"+token("narrow", "shop/a"), exitDone, "Nothing to undo")
	run("undo 5 --yes --prefix shop/a"+shop, exitDone, "Nothing to undo")
	run("compact now"+admin, exitPrecondition, "(?s)revision 4.*pins keep.*undo-5-5-")
	run("quota delete shop/"+admin, exitDone, "")
	run("undo 5 --yes"+shop, exitDone, "1 key returned")
	run("compact now"+admin, exitDone, "^compacted to revision 7\n$")
}

// firstEvent returns the attribution of a revision in shop/, as a watch with a token sees it.
func firstEvent(t *testing.T, addr, token string, rev kv.Revision) *kv.Attribution {
	t.Helper()
	c, err := client.New(client.Config{Endpoints: []string{addr}, Token: token, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	w, err := c.Watch(t.Context(), kv.PrefixRange("shop/"), client.WatchOptions{From: rev, Attributed: true})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	for {
		b, err := w.Next(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if len(b.Events) > 0 {
			return b.Events[0].Attribution
		}
	}
}

func TestUndoHintLeavesOutOtherWrites(t *testing.T) {
	for got, want := range map[string]string{
		undoHint(7):              ": sett undo 7",
		undoHint(7, 8, 9):        ": sett undo 7..9",
		undoHint(3, 4, 7, 9, 10): ": for r in 9..10 7 3..4; do sett undo --yes $r; done",
	} {
		if !strings.HasSuffix(got, want) {
			t.Errorf("%q does not end with %q", got, want)
		}
	}
}
