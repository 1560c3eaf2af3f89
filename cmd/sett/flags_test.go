package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/config"
)

// Every flag of a number or a switch must use package input, also those of commands that are added later.
func TestFlagsOfAllCommandsAreTyped(t *testing.T) {
	// pflag rejects 2e0, and reads 010 as eight. Some flags of the type int end below ten.
	values := map[string][2]string{"int": {"2e0", "2"}, "uint64": {"010", "10"}, "bool": {"yes", "true"}}
	values["uint"] = values["uint64"]
	checked := 0
	var check func(*cobra.Command)
	check = func(cmd *cobra.Command) {
		for _, word := range strings.Fields(cmd.Flags().FlagUsages()) {
			name, isFlag := strings.CutPrefix(word, "--")
			f := cmd.Flags().Lookup(name)
			if !isFlag || f == nil || cmd.Flags().Lookup("config") != nil { // package config tests the settings
				continue
			}
			if v, ok := values[f.Value.Type()]; ok {
				checked++
				if err := f.Value.Set(v[0]); err != nil || f.Value.String() != v[1] {
					t.Errorf("%s --%s=%s: got %s, %v", cmd.CommandPath(), name, v[0], f.Value, err)
				}
			}
		}
		for _, sub := range cmd.Commands() {
			check(sub)
		}
	}
	if check((&app{}).root()); checked < 20 {
		t.Errorf("found only %d flags", checked)
	}
}

func TestFlagsTakeTheDefaultThatTheirHelpNames(t *testing.T) {
	inHelp, checked := regexp.MustCompile(`--([a-z-]+) .*\(default (?:the )?(all|any|none|never|forever|newest|next)\)`), 0
	var check func(*cobra.Command)
	check = func(cmd *cobra.Command) {
		flags := cmd.Flags()
		for _, m := range inHelp.FindAllStringSubmatch(flags.FlagUsages(), -1) {
			if flags.Lookup("config") != nil { // package config tests the settings
				break
			}
			checked++
			err := flags.Set(m[1], m[2])
			config.FinishFlags(flags)
			if err != nil || flags.Changed(m[1]) {
				t.Errorf("%s --%s %s does not mean the default: %v", cmd.CommandPath(), m[1], m[2], err)
			}
		}
		for _, sub := range cmd.Commands() {
			check(sub)
		}
	}
	check((&app{}).root())
	if checked < 10 {
		t.Errorf("found only %d flags", checked)
	}
}

func TestEmptyValuesOfFlagsAreNoticed(t *testing.T) {
	t.Parallel()
	runWriteSteps(t, []writeStep{
		{line: "put k v --content-type --if-absent", code: 2, stderr: "the next flag"},
		{line: "put k v --token --if-absent", code: 2, stderr: "the next flag"},
		{line: "put k --content-type -f value.json", code: 2, stderr: "the next flag"},
		{line: "policy put p --allow a/=read"},
		{line: "token create a --policy p --ttl=", code: 2, stderr: "--ttl forever"},
		{line: "token create b --policy p --ttl forever"},
	})
}

func TestAnIdempotencyKeyIsAnyText(t *testing.T) {
	t.Parallel()
	runWriteSteps(t, []writeStep{
		{line: "incr n 100 --idempotency-key random", out: "100"},
		{line: "incr n 100 --idempotency-key random", out: "100"},
		{line: "incr n --idempotency-key -7aZ -30", out: "70"},
		{line: "incr n -30 --idempotency-key -7aZ", out: "70"},
	})
}
