package node

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
)

var updatePage = flag.Bool("update", false, "write the table of docs/reference/metrics.md")

// TestMetricsPage compares the table at the end of docs/reference/metrics.md with the metrics of a running node.
func TestMetricsPage(t *testing.T) {
	t.Parallel()
	const page, head = "../docs/reference/metrics.md", "\n| metric | type | meaning |\n|---|---|---|\n"
	cfg := aloneConfig(t)
	freeAddrs(&cfg)
	cfg.BackupTarget = t.TempDir()
	n := openAlone(t, cfg)
	defer stopNode(t, n)
	// A metric with labels appears with its first value.
	request(t, n, http.MethodPut, "v")
	request(t, n, http.MethodGet, "")
	served := scrapeWithAJob(t, n)

	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	want, _, _ := strings.Cut(string(text), head)
	want += head
	for _, m := range regexp.MustCompile(`(?m)^# HELP (sett_\S+) (.*)\n# TYPE \S+ (\w+)$`).FindAllSubmatch(served, -1) {
		want += fmt.Sprintf("| `%s` | %s | %s |\n", m[1], m[3], m[2])
	}
	if *updatePage {
		if err := os.WriteFile(page, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(text) != want {
		t.Errorf("%s is stale: run go test ./node -run TestMetricsPage -update. It should read:\n%s", page, want)
	}
}
