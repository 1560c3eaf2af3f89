package config

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the tables of docs/reference/configuration.md")

// settingsTable matches a generated table of the manual. The rest of the page is written by hand.
var settingsTable = regexp.MustCompile(`(?s)<!-- generated -->.*?<!-- end generated -->`)

func TestManual(t *testing.T) {
	page := filepath.Join("..", "docs", "reference", "configuration.md")
	got, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	prose := settingsTable.Split(string(got), -1)
	if len(prose) != 3 {
		t.Fatalf("docs/reference/configuration.md has %d tables of settings, want 2", len(prose)-1)
	}
	var want strings.Builder
	for i, rows := range [][]setting{nodeSettings(), badgerSettings()} {
		want.WriteString(prose[i])
		writeTable(&want, rows)
	}
	want.WriteString(prose[2])
	if *update {
		if err := os.WriteFile(page, []byte(want.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(got) != want.String() {
		t.Error("docs/reference/configuration.md is stale: run go test ./config -run TestManual -update")
	}
}

func writeTable(b *strings.Builder, rows []setting) {
	b.WriteString("<!-- generated -->\n\n| setting | kind | default | meaning |\n|---|---|---|---|\n")
	for _, s := range rows {
		def := "`" + s.def + "`"
		if s.defDoc != "" {
			def = s.defDoc
		}
		help := s.help
		if s.cluster {
			help += " (cluster setting)"
		}
		fmt.Fprintf(b, "| `%s` | %s | %s | %s |\n", s.name, strings.ReplaceAll(s.binding.kind, "|", ", "), def, help)
	}
	b.WriteString("\n<!-- end generated -->")
}
