package main

import (
	"strings"
	"testing"
)

func TestMistypedCommandsAndFlagsGetASuggestion(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"gte k":                    "sett get",
		"pt k v":                   "sett put",
		"put k v --tll 1s":         "--ttl",
		"rm -rf a/":                "",
		"delte k":                  "sett del",
		"stauts --timeout 1s":      "sett status",
		"-o json memebrs":          "sett members",
		"STATUS":                   "sett status",
		"histroy --help":           "sett history",
		"help wach":                "sett watch",
		"snapshot svae f --help":   "sett snapshot save",
		"save f":                   "sett snapshot save",
		"member list -w table":     "sett members",
		"member add n4":            "sett members",
		"endpoint health":          "",
		"snapshot status f":        "",
		"kv put k v":               "",
		"kv delete -recurse a/":    "",
		"operator raft list-peers": "",
		"get k --endpoint x":       "--endpoints",
		"get k --rev=3":            "",
		"get -recurse a/":          "",
		"members -w json":          "",
		"serve --data-dri d":       "--data-dir",
		"node list":                "",
		"node remove n3":           "",
		"cluster init":             "",
		"token renew t":            "",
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
