package compat

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// difference is an entry of testdata/differences.txt: some changes in the results of some calls.
type difference struct{ calls, changes []*wildcard }

// wildcard is a line in which ** stands for any text.
type wildcard struct {
	line    string
	pattern *regexp.Regexp
	used    bool
}

type differences []difference

func parseDifferences(text string) (all differences, err error) {
	for entry := range strings.SplitSeq(strings.TrimSpace(text), "\n\n") {
		var d difference
		reason := ""
		for line := range strings.Lines(entry) {
			line = strings.TrimSpace(line)
			pattern := strings.ReplaceAll(regexp.QuoteMeta(line), `\*\*`, ".*")
			w := &wildcard{line: line, pattern: regexp.MustCompile("^" + pattern + `\s*$`)}
			switch word, rest, _ := strings.Cut(line, " "); word {
			case "#":
			case "why:":
				reason += rest
			case "call:":
				d.calls = append(d.calls, w)
			case "-", "+":
				d.changes = append(d.changes, w)
			default:
				return nil, fmt.Errorf("the line %q begins with none of why:, call:, - and +", line)
			}
		}
		if (reason == "") != (d.calls == nil) || (reason == "") != (d.changes == nil) {
			return nil, fmt.Errorf("this entry lacks a reason, a call or a change:\n%s", entry)
		}
		all = append(all, d)
	}
	return all, nil
}

// unexplained returns the changes of a call that no entry has.
func (all differences) unexplained(call string, changes []string) []string {
	return slices.DeleteFunc(changes, func(change string) (explained bool) {
		for _, d := range all {
			i := slices.IndexFunc(d.calls, func(w *wildcard) bool { return w.pattern.MatchString("call: " + call) })
			j := slices.IndexFunc(d.changes, func(w *wildcard) bool { return w.pattern.MatchString(change) })
			if i >= 0 && j >= 0 {
				d.calls[i].used, d.changes[j].used = true, true
				explained = true
			}
		}
		return explained
	})
}

// stale returns the lines that have explained nothing.
func (all differences) stale() (lines []string) {
	for _, d := range all {
		for _, w := range slices.Concat(d.calls, d.changes) {
			if !w.used {
				lines = append(lines, w.line)
			}
		}
	}
	return lines
}

func TestEntryExplainsOnlyItsOwnChanges(t *testing.T) {
	const entry = "call: GET /a**\ncall: GET /unused\n+ body.new **\n- body.unused 1"
	if _, err := parseDifferences("why:\n" + entry); err == nil {
		t.Error("an entry without a reason is accepted")
	}
	all, err := parseDifferences("why: a reason\n" + entry)
	must(t, err)
	old, this := factsOf("body", `{"a":1,"list":[1,2],"n":1}`), factsOf("body", `{"a":1,"list":[2,1],"n":"1","new":{}}`)
	want := []string{"- body.list[] 1", "- body.n 1", "+ body.list[] 1", `+ body.n "1"`, "+ body.new {}"}
	for call, want := range map[string][]string{"GET /a?b": want[:4], "GET /b": want} {
		if got := all.unexplained(call, changedFacts(old, this)); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", call, got, want)
		}
	}
	if got := all.stale(); !slices.Equal(got, []string{"call: GET /unused", "- body.unused 1"}) {
		t.Errorf("the stale lines are %q", got)
	}
}
