package main

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const (
	// The help is as wide as the terminal, within these bounds. Elsewhere it has plainHelpWidth.
	minHelpWidth, maxHelpWidth = 50, 120
	plainHelpWidth             = 80
	// maxNameWidth bounds the left column of a list. A longer name gets a line of its own.
	maxNameWidth = 28
)

// flagGroup is a section of the help.
type flagGroup struct {
	title string
	flags string // names or patterns of path.Match, separated by blanks, in the order of the help
}

// take removes the group's flags from rest, and returns them.
func (g flagGroup) take(rest *[]*pflag.Flag) (taken []*pflag.Flag) {
	for pattern := range strings.FieldsSeq(g.flags) {
		*rest = slices.DeleteFunc(*rest, func(f *pflag.Flag) bool {
			matches, _ := path.Match(pattern, f.Name) // the patterns are constants
			if matches {
				taken = append(taken, f)
			}
			return matches
		})
	}
	return taken
}

// printHelp prints the help of cmd. That of the root command has only the everyday commands.
func (a *app) printHelp(cmd *cobra.Command, _ []string) {
	if cmd.HasParent() {
		a.printWholeHelp(cmd)
		return
	}
	p := a.newHelpPage()
	p.overview()
	fmt.Fprint(cmd.OutOrStdout(), p.String())
}

func (a *app) newHelpPage() *helpPage {
	columns, _ := screenSize(a.out)
	return &helpPage{width: min(max(cmp.Or(columns, plainHelpWidth), minHelpWidth), maxHelpWidth)}
}

// printWholeHelp prints all commands and flags of cmd. Unlike cobra's help, it groups the flags and fits the terminal.
func (a *app) printWholeHelp(cmd *cobra.Command) {
	p := a.newHelpPage()
	p.text(cmp.Or(cmd.Long, cmd.Short))
	if cmd.HasSubCommands() {
		fmt.Fprintf(p, "\nUsage:\n  %s [command]\n", cmd.CommandPath())
	} else {
		fmt.Fprintf(p, "\nUsage:\n  %s\n", strings.ReplaceAll(wrap(cmd.UseLine(), p.width-2), "\n", "\n  "))
	}
	if len(cmd.Aliases) > 0 {
		fmt.Fprintf(p, "\nAliases:\n  %s\n", cmd.NameAndAliases())
	}
	if cmd.HasExample() {
		fmt.Fprintf(p, "\nExamples:\n%s\n", cmd.Example)
	}
	p.commands(cmd)

	var own []*pflag.Flag
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) { own = append(own, f) })
	cmd.InheritedFlags().VisitAll(func(f *pflag.Flag) { own = append(own, f) })
	if cmd.Name() == "serve" {
		for _, g := range settingGroups {
			p.flags(g.title, g.take(&own))
		}
	}
	shared := a.connectionGroup(cmd)
	connecting := shared.take(&own)
	p.flags("Flags", own)
	p.flags(shared.title, connecting)
	if cmd.HasSubCommands() {
		p.text(fmt.Sprintf("\nUse \"%s [command] --help\" for more information about a command.", cmd.CommandPath()))
	}
	fmt.Fprint(cmd.OutOrStdout(), p.String())
}

// connectionGroup returns the flags with which cmd reaches a cluster. It is empty unless cmd is a client command.
func (a *app) connectionGroup(cmd *cobra.Command) flagGroup {
	if !slices.ContainsFunc(a.connections, func(c *connection) bool { return c.cmd == cmd }) {
		return flagGroup{}
	}
	return flagGroup{"Connection flags", "context endpoints cacert cert key token token-file user password timeout"}
}

// helpPage collects the help of one command.
type helpPage struct {
	strings.Builder
	width int
}

// paragraph matches consecutive lines of prose. Indented lines are examples or tables.
var paragraph = regexp.MustCompile(`(?m)^\S.*(\n\S.*)*`)

// text adds a description, and fills the paragraphs that are too wide.
func (p *helpPage) text(text string) {
	tooWide := func(line string) bool { return utf8.RuneCountInString(line) > p.width }
	fmt.Fprintln(p, paragraph.ReplaceAllStringFunc(strings.TrimRight(text, "\n"), func(lines string) string {
		if !slices.ContainsFunc(strings.Split(lines, "\n"), tooWide) {
			return lines
		}
		return p.fill(lines, 0)
	}))
}

// fill wraps a text that begins in a column, and indents its further lines to that column.
func (p *helpPage) fill(text string, column int) string {
	return strings.ReplaceAll(wrap(text, p.width-column), "\n  ", "\n"+strings.Repeat(" ", column))
}

type helpRow struct{ name, meaning string }

// list adds a section of two columns, unless it is empty.
func (p *helpPage) list(title string, rows []helpRow) {
	if len(rows) == 0 {
		return
	}
	names := 0
	for _, r := range rows {
		names = max(names, min(len(r.name), maxNameWidth, p.width/3))
	}
	fmt.Fprintf(p, "\n%s:\n", title)
	for _, r := range rows {
		if len(r.name) > names {
			fmt.Fprintf(p, "  %s\n", r.name)
			r.name = ""
		}
		fmt.Fprintf(p, "  %-*s  %s\n", names, r.name, p.fill(r.meaning, names+4))
	}
}

func (p *helpPage) commands(cmd *cobra.Command) {
	byGroup := map[string][]helpRow{}
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() || sub.Name() == "help" {
			byGroup[sub.GroupID] = append(byGroup[sub.GroupID], helpRow{sub.Name(), sub.Short})
		}
	}
	rest := "Available Commands"
	for _, g := range cmd.Groups() {
		p.list(g.ID, byGroup[g.ID])
		rest = "Additional Commands"
	}
	p.list(rest, byGroup[""])
}

func (p *helpPage) flags(title string, flags []*pflag.Flag) {
	var rows []helpRow
	for _, f := range flags {
		if !f.Hidden {
			rows = append(rows, flagHelp(*f))
		}
	}
	p.list(title, rows)
}

// flagHelp returns pflag's line for a flag, which has its type and its default.
func flagHelp(f pflag.Flag) helpRow {
	// pflag takes quoted text for the name of the value, but the settings quote commands and other settings.
	if f.Value.Type() != "string" {
		f.Usage = strings.ReplaceAll(f.Usage, "`", "")
	}
	alone := pflag.NewFlagSet("", pflag.ContinueOnError)
	alone.AddFlag(&f)
	name, meaning, _ := strings.Cut(strings.TrimSpace(alone.FlagUsages()), "  ")
	if f.Shorthand == "" {
		name = "    " + name
	}
	return helpRow{name, meaning}
}
