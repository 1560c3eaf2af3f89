package node

import (
	"cmp"
	"flag"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

var updatePage = flag.Bool("update", false, "write the tables of docs/reference/metrics.md")

// generatedTable matches a generated table of the page. The rest is written by hand.
var generatedTable = regexp.MustCompile(`(?s)<!-- generated -->.*?<!-- end generated -->`)

// TestMetricsPage compares the tables of docs/reference/metrics.md with the metrics of a running node, and with the
// alerts in deploy/observe.
func TestMetricsPage(t *testing.T) {
	t.Parallel()
	const page = "../docs/reference/metrics.md"
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	tables, prose := []string{metricsTable(t), alertsTable(t)}, generatedTable.Split(string(text), -1)
	if len(prose) != len(tables)+1 {
		t.Fatalf("%s has %d generated tables, want %d", page, len(prose)-1, len(tables))
	}
	want := prose[0]
	for i, table := range tables {
		want += "<!-- generated -->\n\n" + table + "\n<!-- end generated -->" + prose[i+1]
	}
	if *updatePage {
		if err := os.WriteFile(page, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(text) != want {
		t.Errorf("%s is stale: run go test ./node -run TestMetricsPage -update. It should read:\n%s", page, want)
	}
}

func metricsTable(t *testing.T) string {
	t.Helper()
	cfg := aloneConfig(t)
	freeAddrs(&cfg)
	cfg.BackupTarget = t.TempDir()
	n := openAlone(t, cfg)
	defer stopNode(t, n)
	// A metric with labels appears with its first value.
	sendRequest(t, n, http.MethodPut, "v")
	sendRequest(t, n, http.MethodGet, "")
	served := scrapeWithAJob(t, n)

	table := "| metric | type | meaning |\n|---|---|---|\n"
	for _, m := range regexp.MustCompile(`(?m)^# HELP (sett_\S+) (.*)\n# TYPE \S+ (\w+)$`).FindAllSubmatch(served, -1) {
		table += fmt.Sprintf("| `%s` | %s | %s |\n", m[1], m[3], m[2])
	}
	return table
}

// alertRule is a rule of Prometheus.
type alertRule struct {
	Alert, Expr, For string
	Annotations      struct{ Summary, Description string }
}

// alertTemplate matches a label or the value in the summary of an alert, and captures its name.
var alertTemplate = regexp.MustCompile(`\{\{ \$(?:labels\.)?(\w+)[^}]*\}\}B?`)

func alertsTable(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile("../deploy/observe/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	var file struct{ Groups []struct{ Rules []alertRule } }
	if err := yaml.Unmarshal(text, &file); err != nil || len(file.Groups) == 0 {
		t.Fatalf("alerts.yml has %d groups: %v", len(file.Groups), err)
	}
	table := "| alert | meaning | what to do | condition | for |\n|---|---|---|---|---|\n"
	for _, group := range file.Groups {
		for _, r := range group.Rules {
			summary := alertTemplate.ReplaceAllString(r.Annotations.Summary, "*${1}*")
			table += fmt.Sprintf("| `%s` | %s | %s | `%s` | %s |\n",
				r.Alert, summary, r.Annotations.Description, strings.ReplaceAll(r.Expr, "|", `\|`), cmp.Or(r.For, "0s"))
		}
	}
	return table
}
