package etcdflags

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/settkv/sett/test/check"
)

var updatePage = flag.Bool("update", false, "write the lists of docs/reference/etcd-flags.md")

// TestFlagsPage compares the lists at the end of docs/reference/etcd-flags.md with the table of flags.
func TestFlagsPage(t *testing.T) {
	t.Parallel()
	const page, begin = "../../../../docs/reference/etcd-flags.md", "<!-- generated -->\n"
	text, err := os.ReadFile(page)
	check.Must(t, err)
	prose, _, _ := strings.Cut(string(text), begin)
	want := prose + begin + flagLists() + "\n<!-- end generated -->\n"
	if *updatePage {
		check.Must(t, os.WriteFile(page, []byte(want), 0o644))
	} else if string(text) != want {
		t.Errorf("%s is stale: run go test -run TestFlagsPage -update in this package", page)
	}
}

// flagLists lists all flags by their treatment.
func flagLists() string {
	var effective []string
	rows := map[treatment]string{}
	for _, r := range table {
		var flags []string
		for name := range strings.FieldsSeq(r.names) {
			flags = append(flags, "`--"+strings.TrimSuffix(name, "?")+"`")
		}
		if r.treatment == translated || r.treatment == protecting {
			effective = append(effective, flags...)
		} else {
			rows[r.treatment] += fmt.Sprintf("| %s | %s |\n", strings.Join(flags, ", "), r.why)
		}
	}
	slices.Sort(effective)
	const head = "\n\n| flags | message |\n|---|---|\n"
	return "\n## Flags that take effect\n\n" + strings.Join(effective, ", ") + "\n" +
		"\n## Ignored flags" + head + rows[ignored] + "\n## Refused flags" + head + rows[refused]
}
