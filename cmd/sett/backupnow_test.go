package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

func TestStatusAndListShowWhatIsRestorable(t *testing.T) {
	long.Test(t)
	t.Parallel()
	target, copied := t.TempDir(), t.TempDir()
	_, addr := serveNode(t, t.TempDir(), "--id", "n1", "--backup-target", target, "--backup-changes-interval", "250ms")
	env := []string{"SETT_ENDPOINTS=" + addr, "SETT_TIMEOUT=1m"}
	says := func(ok bool, text string, args ...string) error {
		r := runNoted(t, "", env, args...)
		if (r.code == exitDone) != ok || !strings.Contains(r.out+r.stderr, text) {
			return fmt.Errorf("%q: %+v, want %q", args, r, text)
		}
		return nil
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	awaitStatus := func(text string) {
		t.Helper()
		check.Must(t, blackbox.Await(ctx, text, func(context.Context) error { return says(true, text, "status") }))
	}
	awaitStatus("sett: restorable up to ")
	for rev := 2; rev <= 3; rev++ {
		check.Must(t, says(true, "", "put", "k", "v"))
		awaitStatus(fmt.Sprintf("(revision %d)", rev))
	}

	check.Must(t, says(true, "any moment", "snapshot", "list", target))
	check.Must(t, os.CopyFS(copied, os.DirFS(target)))
	journals, err := filepath.Glob(filepath.Join(copied, "changes/*/*/*"))
	check.Must(t, err)
	check.Must(t, os.Truncate(journals[len(journals)-1], 0))
	check.Must(t, says(false, "move it away", "snapshot", "list", copied))
	check.Must(t, os.Remove(journals[len(journals)-2]))
	check.Must(t, says(false, "gap: it lacks the changes after revision 1", "snapshot", "list", copied))
	fulls, err := filepath.Glob(filepath.Join(copied, "sett-*"))
	check.Must(t, err)
	for _, full := range fulls {
		check.Must(t, os.Remove(full))
	}
	check.Must(t, says(false, "no full backup", "snapshot", "list", copied))

	check.Must(t, says(true, "saved revision 3 at the backup target: sett-", "backup", "--now"))
	check.Must(t, says(false, "leave out --now or the file", "backup", "--now", "file"))
	check.Must(t, says(false, "leave out --key-file", "backup", "--now", "--key-file", "key"))
	check.Must(t, os.Rename(target, filepath.Join(copied, "unmounted")))
	check.Must(t, says(false, "mount the directory", "backup", "--now"))
	const unknown = "nothing is known to be restorable"
	check.Must(t, blackbox.Await(ctx, unknown, func(context.Context) error { return says(false, unknown, "status") }))
}

func TestListOfAnEncryptedTargetNeedsNoKey(t *testing.T) {
	t.Parallel()
	key, target := filepath.Join(t.TempDir(), "key"), t.TempDir()
	operator{t: t}.do("secret backup-key " + key)
	o := newOperator(t, target,
		"--backup-target", target, "--backup-changes-interval", "250ms", "--backup-key-file", key+".pub")
	o.await("snapshot list DIR", "encrypted")
	o.do("put k v")
	o.await("snapshot list DIR --key-file "+key, "any moment")
	o.run("snapshot list DIR", exitDone, "needs its --pass-file")
}
