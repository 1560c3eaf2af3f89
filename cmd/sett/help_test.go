package main

import (
	"regexp"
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
		help := mustRun(t, "", nil, "help"+strings.TrimPrefix(cmd.CommandPath(), "sett"))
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

func TestHelpGroupsFlags(t *testing.T) {
	t.Parallel()
	run := matching(t)
	run("serve --help", exitDone, `(?s)^[^\n]*\n\n  sett secret new.*\nCommon settings:\n +--join `)
	run("serve --help", exitDone, `\nCommon settings:\n( {6}--.*\n( {7}.*\n)*){10}\n`)
	run("serve --help", exitDone, `\nFlags:\n  -h, --help.*\n$`) // every setting is in settingGroups
	run("get --help", exitDone, `(?s)\nFlags:\n.* --revision .*\nConnection flags:\n.* --endpoints `)
	run("context set --help", exitDone, `\nFlags:\n(.+\n)* +--endpoints `)
}
