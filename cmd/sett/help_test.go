package main

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func TestHelpFitsAndListsEveryFlagOnce(t *testing.T) {
	t.Parallel()
	var visit func(cmd *cobra.Command)
	visit = func(cmd *cobra.Command) {
		help := mustRun(t, "", nil, "help"+cmp.Or(strings.TrimPrefix(cmd.CommandPath(), "sett"), " all"))
		for line := range strings.SplitSeq(help, "\n") {
			example := strings.TrimSpace(line) != line && strings.Contains(cmd.Long+cmd.Example, line)
			if utf8.RuneCountInString(line) > plainHelpWidth && !example {
				t.Errorf("%s: too wide: %s", cmd.CommandPath(), line)
			}
		}
		_, lists, _ := strings.Cut(help, "\nUsage:\n")
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			rows := regexp.MustCompile(`(?m)^  (-\w,|   ) --`+f.Name+`[\s[]`).FindAllString(lists, -1)
			if len(rows) != 1 && !f.Hidden {
				t.Errorf("%s lists --%s %d times", cmd.CommandPath(), f.Name, len(rows))
			}
		})
		for _, sub := range cmd.Commands() {
			visit(sub)
		}
	}
	visit((&app{}).root())
}

func TestShortHelpFitsOneScreen(t *testing.T) {
	t.Parallel()
	help := mustRun(t, "", nil, "--help")
	lines := strings.Split(strings.TrimSuffix(help, "\n"), "\n")
	if len(lines) > 24 || slices.ContainsFunc(lines, func(l string) bool { return utf8.RuneCountInString(l) > 80 }) {
		t.Errorf("the help has more than 24 lines or 80 columns:\n%s", help)
	}
	for _, line := range []string{"", "-h", "help"} {
		if got := mustRun(t, "", nil, line); got != help {
			t.Errorf("sett %s prints another help:\n%s", line, got)
		}
	}
	for _, name := range []string{
		"put", "get", "join", "backup", "restore", "snapshot rolling", "snapshot rolling-restore",
	} {
		if !strings.Contains(help, "\n  "+name+"  ") {
			t.Errorf("the help lacks %s", name)
		}
	}
	if !strings.Contains(help, `"sett help all"`) {
		t.Error("the help does not say how to list all commands")
	}
	root := (&app{}).root()
	for _, section := range everydayCommands {
		for _, row := range section.rows {
			if cmd, _, _ := root.Find(strings.Fields(row.name)); cmd.CommandPath() != "sett "+row.name {
				t.Errorf("the help lists %s, which is no command", row.name)
			}
		}
	}
}

func TestEveryCommandIsListedCompletedAndDocumented(t *testing.T) {
	t.Parallel()
	all, words, man := mustRun(t, "", nil, "help all"), runNoted(t, "", nil, "__complete", "").out, t.TempDir()
	mustRun(t, "", nil, "man "+man)
	page, err := os.ReadFile("../../docs/reference/cli.md")
	must(t, err)
	for _, cmd := range (&app{}).root().Commands() {
		if cmd.Hidden {
			continue
		}
		name := cmd.Name()
		if !strings.Contains(all, "\n  "+name+"  ") {
			t.Errorf("sett help all lacks %s", name)
		}
		if !strings.Contains("\n"+words, "\n"+name+"\t") {
			t.Errorf("the completion lacks %s", name)
		}
		if _, err := os.Stat(filepath.Join(man, "sett-"+name+".1")); err != nil && name != "help" {
			t.Error(err)
		}
		if !regexp.MustCompile(`\n## sett ` + name + `\s`).Match(page) {
			t.Errorf("cli.md lacks %s", name)
		}
	}
	run := matching(t)
	run("help all", exitDone, `(?s)Exit codes: .* --version `)
	run("__complete help a", exitDone, `(?s)append\t.*\nall\t`)
	run("--help all", exitUsage, `unknown command "all"`)
	run("help al1", exitUsage, `unknown command "al1"`)
}

func TestHelpGroupsFlags(t *testing.T) {
	t.Parallel()
	run := matching(t)
	run("serve --help", exitDone, `(?s)^[^\n]*\n\n  sett secret new.*\nCommon settings:\n +--join `)
	run("serve --help", exitDone, `\nCommon settings:\n( {6}--.*\n( {7}.*\n)*){10}\n`)
	run("serve --help", exitDone, `\nFlags:\n  -h, --help.*\n$`) // every setting is in settingGroups
	run("get --help", exitDone, `(?s)\nFlags:\n.* --revision .*\nConnection flags:\n.* --endpoints `)
	run("context set --help", exitDone, `\nFlags:\n(.+\n)* +--endpoints `)
}
