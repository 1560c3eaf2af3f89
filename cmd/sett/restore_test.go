package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/settkv/sett/internal/testing/long"
)

func TestRestoreOfPrefixSaysWhatItDid(t *testing.T) {
	long.Test(t)
	t.Parallel()
	dir := t.TempDir()
	_, addr := serveNode(t, dir)
	saved := filepath.Join(dir, "backup")
	for _, step := range []struct {
		line, last string
		warns      bool
	}{
		{line: "put shop/a 1"}, {line: "put shop/b 1"}, {line: "put /slash 1"}, {line: "backup FILE"},
		{line: "del shop/a"}, {line: "put shop/b 2"}, {line: "put billing/a 1"}, {line: "put billing/b 1"},
		{line: "restore FILE --dry-run", last: "would add 1, change 1 and delete 2 keys"},
		{line: "restore FILE --prefix shop/*", last: "added 0, changed 0 and deleted 0 keys", warns: true},
		{line: "restore FILE --prefix /", last: "added 0, changed 0 and deleted 0 keys"},
		{line: "restore FILE --prefix billing/", last: "added 0, changed 0 and deleted 2 keys", warns: true},
		{line: "restore FILE --prefix shop/", last: "added 1, changed 1 and deleted 0 keys", warns: true},
	} {
		args := strings.Fields(step.line + " --timeout 1m --endpoints " + addr)
		if args[1] == "FILE" {
			args[1] = saved
		}
		out, err := program(t, args...).CombinedOutput()
		if err != nil || !strings.HasSuffix(strings.TrimSpace(string(out)), step.last) || strings.Contains(string(out), "warning") != step.warns {
			t.Fatalf("sett %s: %v\n%s", step.line, err, out)
		}
	}
}
