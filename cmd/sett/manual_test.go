package main

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/config"
)

var updateManual = flag.Bool("update", false, "write docs/reference/cli.md")

const cliHead = `# Command line

<!-- generated -->
<!-- Generated from the commands: go test ./cmd/sett -run TestCommandsPage -update -->

One binary is the server, the client and the administration tool. An empty value of a flag is an error, so that an unset shell variable does not change the meaning of a command.

| exit code | meaning |
|---|---|
| 0 | done |
| 1 | any other error |
| 2 | wrong usage |
| 3 | not found |
| 4 | precondition failed |
| 5 | the cluster is unavailable, and nothing was applied |
| 6 | the outcome is unknown |

## Client flags

The commands that talk to a cluster share these flags:

`

func TestCommandsPage(t *testing.T) {
	const page = "../../docs/reference/cli.md"
	a := &app{}
	client, settings := &cobra.Command{}, &cobra.Command{}
	a.connectionFlags(client)
	config.AddFlags(settings.Flags())

	var b strings.Builder
	b.WriteString(cliHead)
	writeFlags(&b, flagRows(client))
	var describe func(*cobra.Command)
	describe = func(cmd *cobra.Command) {
		for _, sub := range cmd.Commands() {
			if sub.Hidden {
				continue
			}
			if sub.HasSubCommands() && sub.Name() != "completion" {
				describe(sub)
				continue
			}
			fmt.Fprintf(&b, "\n## %s\n\n%s.\n\n    %s\n", sub.CommandPath(), sub.Short, strings.TrimSuffix(sub.UseLine(), " [flags]"))
			if sub.Long != "" {
				fmt.Fprintf(&b, "\n```text\n%s\n```\n", sub.Long)
			}
			rows := flagRows(sub)
			rows = withoutShared(&b, rows, flagRows(client), "It takes the [client flags](#client-flags).")
			rows = withoutShared(&b, rows, flagRows(settings), "It takes every [setting](configuration.md) as a flag.")
			if len(rows) > 0 {
				b.WriteString("\n")
				writeFlags(&b, rows)
			}
		}
	}
	describe(a.root())
	b.WriteString("\n<!-- end generated -->\n")

	if *updateManual {
		if err := os.WriteFile(page, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(page); err != nil || string(got) != b.String() {
		t.Errorf("docs/reference/cli.md is stale (%v): run go test ./cmd/sett -run TestCommandsPage -update", err)
	}
}

// flagRows returns a row of a Markdown table for each flag of cmd.
func flagRows(cmd *cobra.Command) []string {
	var rows []string
	for line := range strings.Lines(cmd.LocalFlags().FlagUsages() + cmd.InheritedFlags().FlagUsages()) {
		name, help, _ := strings.Cut(strings.TrimSpace(strings.ReplaceAll(line, "|", `\|`)), "  ")
		rows = append(rows, fmt.Sprintf("| `%s` | %s |\n", name, strings.TrimSpace(help)))
	}
	return rows
}

// withoutShared replaces the shared rows by a sentence, if rows has all of them.
func withoutShared(b *strings.Builder, rows, shared []string, sentence string) []string {
	rest := slices.DeleteFunc(slices.Clone(rows), func(row string) bool { return slices.Contains(shared, row) })
	if len(rows)-len(rest) < len(shared) {
		return rows
	}
	fmt.Fprintf(b, "\n%s\n", sentence)
	return rest
}

func writeFlags(b *strings.Builder, rows []string) {
	b.WriteString("| flag | meaning |\n|---|---|\n" + strings.Join(rows, ""))
}
