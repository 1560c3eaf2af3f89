package compat

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// names is a set of things that a program can use.
type names map[string]bool

func (n names) add(format string, args ...any) { n[fmt.Sprintf(format, args...)] = true }

// lackedBy returns the names that other does not have, in their order.
func (n names) lackedBy(other names) (missing []string) {
	for name := range n {
		if !other[name] {
			missing = append(missing, name)
		}
	}
	slices.Sort(missing)
	return missing
}

// kept fails if this version lacks a name of a release. It also fails if the release lacks the name known, because
// then the names were not found.
func kept(t *testing.T, old, this names, known string) {
	t.Helper()
	if !old[known] {
		t.Fatalf("%q is not among the %d names of the release", known, len(old))
	}
	if missing := old.lackedBy(this); len(missing) > 0 {
		t.Errorf("this version lacks what the release has:\n%s", strings.Join(missing, "\n"))
	}
	t.Logf("compared %d names", len(old))
}

var (
	// section matches a heading of the help, and the indented lines below it.
	section   = regexp.MustCompile(`(?m)^([A-Z][\w ]*):\n((?:  .*\n)+)`)
	firstWord = regexp.MustCompile(`(?m)^ *(\S+)`)
	flagLine  = regexp.MustCompile(`(?m)^  (?:(-\w), |    )(--[\w-]+)`)
	// usage matches the usage lines and the aliases of a command.
	usage = regexp.MustCompile(`(?s)\nUsage:\n.*?\n\n(?:Aliases:\n.*?\n)?`)
)

// commandsIn returns the subcommands that a help lists, in groups or in one list.
func commandsIn(help string) (commands []string) {
	for _, s := range section.FindAllStringSubmatch(help[strings.LastIndex(help, "\nUsage:\n"):], -1) {
		if slices.Contains([]string{"Usage", "Aliases", "Examples", "Flags", "Global Flags"}, s[1]) {
			continue
		}
		for _, m := range firstWord.FindAllStringSubmatch(s[2], -1) {
			commands = append(commands, m[1])
		}
	}
	return commands
}

func flagsIn(help string) (flags []string) {
	for _, m := range flagLine.FindAllStringSubmatch(help[strings.LastIndex(help, "\nUsage:\n"):], -1) {
		flags = append(flags, strings.Fields(m[1]+" "+m[2])...)
	}
	return flags
}

func TestCommandsAndFlagsAreKept(t *testing.T) { forEachRelease(t, compareCommands) }

func compareCommands(t *testing.T, r release) {
	oldBin, thisBin := pathOf(t, r.binary), pathOf(t, thisVersion.binary)
	old, this := names{}, names{}
	var visit func(path ...string)
	visit = func(path ...string) {
		args := slices.Concat(path[1:], []string{"--help"})
		oldHelp, err := output(command(oldBin, args...))
		must(t, err)
		// For an unknown command, sett fails or prints the help of the command above.
		help, err := output(command(thisBin, args...))
		words := strings.Fields(strings.ReplaceAll(usage.FindString(help), ",", " "))
		exists := err == nil && slices.Contains(words, path[len(path)-1])
		name := strings.Join(path, " ")
		old[name], this[name] = true, exists
		if !exists {
			return
		}
		shown := flagsIn(help)
		for _, flag := range flagsIn(oldHelp) {
			old.add("%s %s", name, flag)
			if !slices.Contains(shown, flag) { // the help doesn't show a deprecated flag
				if _, err := output(command(thisBin, append(args, flag)...)); err != nil && strings.Contains(err.Error(), "unknown") {
					continue
				}
			}
			this.add("%s %s", name, flag)
		}
		for _, sub := range commandsIn(oldHelp) {
			visit(append(slices.Clone(path), sub)...)
		}
	}
	visit("sett")
	kept(t, old, this, "sett node inspect --encryption-key-file")
}

// The name of a setting is its key in YAML, and determines its environment variable.
func TestSettingsAreKept(t *testing.T) { forEachRelease(t, compareSettings) }

func compareSettings(t *testing.T, r release) {
	settings := func(v version) names {
		table, err := output(command(pathOf(t, v.binary), "serve", "--print-config"))
		must(t, err)
		n := names{}
		for _, m := range firstWord.FindAllStringSubmatch(table, -1) {
			n[m[1]] = true
		}
		return n
	}
	kept(t, settings(r.version), settings(thisVersion), "badger.mem_table_size")
}
