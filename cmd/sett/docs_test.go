package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// TestDocsNameCommandsThatExist checks the commands and flags in the code spans and the
// code blocks of the documents.
func TestDocsNameCommandsThatExist(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("../../docs/*/*.md")
	if err != nil || len(files) == 0 {
		t.Fatalf("%v, %v", files, err)
	}
	span := regexp.MustCompile("`sett ([^`]+)`")
	block := regexp.MustCompile(`(?:^|\s)sett ([^#|;]+)`)
	root, found := (&app{}).root(), 0
	for _, name := range append(files, "../../README.md", "../../CHANGELOG.md") {
		if filepath.Base(name) == "cli.md" { // it is generated from the commands
			continue
		}
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if filepath.Base(name) == "CHANGELOG.md" { // older releases had other commands
			text = regexp.MustCompile(`(?s)^.*?\n## .*?\n## `).Find(text)
		}
		code, foreign := false, false // in a code block; in one of another program
		for i, line := range strings.Split(string(text), "\n") {
			if strings.HasPrefix(strings.TrimSpace(line), "```") {
				code = !code
				foreign = code && strings.HasSuffix(line, "nginx")
				continue
			}
			if foreign || code && (strings.HasPrefix(line, "helm ") || strings.HasPrefix(line, "kubectl ")) { // there, sett names a release
				continue
			}
			// There, sett is the user or the unit.
			line = strings.NewReplacer("chown sett", "", "restart sett", "", "systemctl stop sett", "").Replace(line)
			pattern := span
			if code {
				pattern = block
			}
			for _, m := range pattern.FindAllStringSubmatch(line, -1) {
				found++
				if problem := checkCommandLine(root, strings.Fields(m[1])); problem != "" {
					t.Errorf("%s:%d: sett %s: %s", name, i+1, m[1], problem)
				}
			}
		}
	}
	if found < 10 {
		t.Errorf("only %d commands were found", found)
	}
}

// checkCommandLine returns the mistake in the command or the flags of a command line, or "".
func checkCommandLine(root *cobra.Command, args []string) string {
	cmd, rest, err := root.Find(args)
	if err != nil {
		return err.Error()
	}
	if cmd.HasSubCommands() && len(rest) > 0 && !strings.HasPrefix(rest[0], "-") {
		return "no such command"
	}
	cmd.InitDefaultHelpFlag()
	cmd.InitDefaultVersionFlag()
	for _, arg := range rest {
		if arg == "--" { // the rest is for another program
			break
		}
		name, isFlag := strings.CutPrefix(arg, "--")
		name, _, _ = strings.Cut(name, "=")
		if isFlag && name != "" && !cmd.DisableFlagParsing && cmd.Flags().Lookup(name) == nil {
			return "no flag --" + name
		}
	}
	return ""
}
