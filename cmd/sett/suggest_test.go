package main

import (
	"strings"
	"testing"

	"github.com/settkv/sett/cmd/sett/cli"
)

func TestMistypedCommandsAndFlagsGetASuggestion(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"gte k":                    "sett get",
		"pt k v":                   "sett put",
		"put k v --tll 1s":         "--ttl",
		"rm -rf a/":                "--prefix",
		"delte k":                  "sett del",
		"stauts --timeout 1s":      "sett status",
		"-o json memebrs":          "sett members",
		"STATUS":                   "sett status",
		"histroy --help":           "sett history",
		"help wach":                "sett watch",
		"snapshot svae f --help":   "sett snapshot save",
		"save f":                   "sett snapshot save",
		"member list -w table":     "sett members",
		"member add n4":            "sett join",
		"endpoint health":          "sett health",
		"snapshot status f":        "sett snapshot inspect",
		"kv put k v":               "sett put",
		"kv delete -recurse a/":    "sett del",
		"operator raft list-peers": "sett members",
		"get k --endpoint x":       "--endpoints",
		"get k --rev=3":            "--revision",
		"get -recurse a/":          "--prefix",
		"members -w json":          "--output",
		"serve --data-dri d":       "--data-dir",
		"node list":                "sett members",
		"node remove n3":           "sett remove",
		"cluster init":             "sett init",
		"token renew t":            "sett token rotate",
		"rolling":                  "sett snapshot rolling",
		"rolling backup d":         "sett snapshot rolling",
		"rolling-restore d":        "sett snapshot rolling-restore",
		"frobnicate":               "",
		"snapshot frobnicate":      "",
	} {
		r := sett(t, "", nil, strings.Fields(line)...)
		_, got, _ := strings.Cut(r.stderr, " (did you mean ")
		if got, _, _ = strings.Cut(got, "?); "); r.code != exitUsage || got != want || r.out != "" {
			t.Errorf("%s: %+v, want the suggestion %q", line, r, want)
		}
	}
}

func TestSuggestedCommandsExist(t *testing.T) {
	t.Parallel()
	root := (&app{}).root()
	for theirs, ours := range cli.ForeignCommands {
		if problem := checkCommandLine(root, strings.Fields(ours)); problem != "" {
			t.Errorf("%s leads to sett %s: %s", theirs, ours, problem)
		}
	}
}
