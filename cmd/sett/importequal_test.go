package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/settkv/sett/test/check"
)

// importing imports lines, and checks the counts of stored and of equal ones.
func (o operator) importing(stored, equal int, lines ...string) {
	o.t.Helper()
	check.Must(o.t, os.WriteFile(filepath.Join(o.dir, "lines"), []byte(strings.Join(lines, "\n")), 0o600))
	skipped := ""
	if equal > 0 {
		skipped = fmt.Sprintf("; skipped %d that the cluster has already", equal)
	}
	o.run("import DIR/lines", exitDone, fmt.Sprintf(`^loaded %d lines, the last at revision \d+%s\n$`, stored, skipped))
}

func TestImportSkipsOnlyEqualKeys(t *testing.T) {
	t.Parallel()
	o := newOperator(t, t.TempDir())
	lease := o.run("lease grant 1h -o raw", exitDone, `\w+`)[0]
	forms := []string{
		`"value":"v"`, `"value":"w"`, `"value":""`, `"value":"v","content_type":"a/b"`, `"value":"v","lease":"` + lease + `"`,
		`"value":"v","expires_at":"2099-01-01T00:00:00Z"`, `"value":"v","expires_at":"2099-01-01T00:00:01Z"`,
		`"value":"v","ttl":"1h"`,
	}
	var before, after []string
	for i, old := range forms {
		for j, form := range forms {
			before = append(before, fmt.Sprintf(`{"key":"%d-%d",%s}`, i, j, old))
			after = append(after, fmt.Sprintf(`{"key":"%d-%d",%s}`, i, j, form))
		}
	}
	equal := len(forms) - 1 // a ttl renews the expiry
	o.importing(len(before), 0, before...)
	o.importing(len(after)-equal, equal, after...)
	for i := range equal {
		o.run(fmt.Sprintf("get %d-%[1]d -o json", i), exitDone, `"version":1`)
	}

	// The last line of a key wins, also if it equals the value from before the import.
	const v, w = `{"key":"0-0","value":"v"}`, `{"key":"0-0","value":"w"}`
	o.importing(2, 1, v, w, v)
	o.importing(2, 0, `{"delete":"0-0"}`, v)
	o.run("get 0-0", exitDone, "^v$")
	o.do("put empty --file " + os.DevNull)
	o.importing(1, 0, `{"delete":"empty"}`)
	o.run("get empty", exitNotFound, "")

	admin := o.closed()
	admin.do("policy put blind --allow 0-=write")
	token := admin.run("token create blind --policy blind", exitDone, `sett_\S+`)[0]
	o.env = append([]string{"SETT_TOKEN=" + token}, o.env...)
	o.importing(1, 0, v) // the count must not reveal the value
}

func TestRepeatedImportMakesNoRevision(t *testing.T) {
	t.Parallel()
	o := newOperator(t, t.TempDir())
	lines := make([]string, 5001) // more than a batch
	for i := range lines {
		lines[i] = fmt.Sprintf(`{"key":"k%d","value":"v"}`, i)
	}
	o.importing(len(lines), 0, lines...)
	o.do("put expiring v --ttl 1h", "export DIR/export")
	revision := o.run("ls --count -o json", exitDone, `"revision":\d+`)[0]
	o.importing(0, len(lines), lines...)
	o.run("import DIR/export -o json", exitDone, `^\{"applied":0,`+revision+`,"skipped_equal":5002\}`)
}
