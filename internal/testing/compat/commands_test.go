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

// kept fails if this version lacks a name of the baseline. It also fails if the baseline lacks the name known, because then
// the names were not found.
func kept(t *testing.T, old, this names, known string) {
	t.Helper()
	if !old[known] {
		t.Fatalf("%q is not among the %d names of %s", known, len(old), baseline)
	}
	if missing := old.lackedBy(this); len(missing) > 0 {
		t.Errorf("this version lacks what %s has:\n%s", baseline, strings.Join(missing, "\n"))
	}
	t.Logf("compared %d names", len(old))
}

var (
	commandList = regexp.MustCompile(`(?s)\nAvailable Commands:\n(.*?)\n\n`)
	firstWord   = regexp.MustCompile(`(?m)^ *(\S+)`)
	flagLine    = regexp.MustCompile(`(?m)^  (?:(-\w), |    )(--[\w-]+)`)
	// usage matches the usage lines and the aliases of a command.
	usage = regexp.MustCompile(`(?s)\nUsage:\n.*?\n\n(?:Aliases:\n.*?\n)?`)
)

func flagsIn(help string) (flags []string) {
	for _, m := range flagLine.FindAllStringSubmatch(help[strings.LastIndex(help, "\nUsage:\n"):], -1) {
		flags = append(flags, strings.Fields(m[1]+" "+m[2])...)
	}
	return flags
}

func TestCommandsAndFlagsAreKept(t *testing.T) {
	needCompat(t)
	t.Parallel()
	oldBin, thisBin := pathOf(t, baselineVersion.binary), pathOf(t, thisVersion.binary)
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
		if list := commandList.FindStringSubmatch(oldHelp); list != nil {
			for _, m := range firstWord.FindAllStringSubmatch(list[1], -1) {
				visit(append(slices.Clone(path), m[1])...)
			}
		}
	}
	visit("sett")
	kept(t, old, this, "sett node inspect --encryption-key-file")
}

// The name of a setting is its key in YAML, and determines its environment variable.
func TestSettingsAreKept(t *testing.T) {
	needCompat(t)
	t.Parallel()
	settings := func(v version) names {
		table, err := output(command(pathOf(t, v.binary), "serve", "--print-config"))
		must(t, err)
		n := names{}
		for _, m := range firstWord.FindAllStringSubmatch(table, -1) {
			n[m[1]] = true
		}
		return n
	}
	kept(t, settings(baselineVersion), settings(thisVersion), "badger.mem_table_size")
}
