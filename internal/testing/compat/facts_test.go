package compat

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// factsOf returns a fact for each line of text, or for each value in it if the line is JSON.
func factsOf(name, text string) (facts []string) {
	lines := slices.Collect(strings.Lines(text))
	if json.Valid([]byte(text)) {
		lines = []string{text}
	}
	for _, line := range lines {
		var value any
		d := json.NewDecoder(strings.NewReader(line))
		d.UseNumber()
		if strings.ContainsAny(line[:1], "{[") && json.Valid([]byte(line)) && d.Decode(&value) == nil {
			facts = appendValue(facts, name, value)
		} else {
			facts = append(facts, name+" "+strings.TrimSuffix(line, "\n"))
		}
	}
	if text != "" && !strings.HasSuffix(text, "\n") {
		facts = append(facts, name+" has no line end")
	}
	return facts
}

func appendValue(facts []string, name string, value any) []string {
	object, _ := value.(map[string]any)
	for _, key := range slices.Sorted(maps.Keys(object)) {
		facts = appendValue(facts, name+"."+key, object[key])
	}
	list, _ := value.([]any)
	for _, element := range list {
		facts = appendValue(facts, name+"[]", element)
	}
	if len(object)+len(list) == 0 {
		text, _ := json.Marshal(value) // it was decoded from JSON
		facts = append(facts, name+" "+string(text))
	}
	return facts
}

// mask replaces a part of a fact that differs from run to run.
type mask struct {
	pattern *regexp.Regexp
	with    string
}

// masks apply to all scripts.
var masks = []mask{
	{regexp.MustCompile(`^(Date|Server-Timing): .*`), "$1: …"},
	{regexp.MustCompile(`\d{4}-\d\d-\d\d([T ])\d\d:\d\d:\d\d(\.\d+)?`), "date${1}time"},
	{regexp.MustCompile(`\d{8}T\d{6}(\.\d+)?Z`), "STAMP"},
	{regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`), "UUID"},
	{regexp.MustCompile(`\b[0-9a-f]{16,}\b`), "HEX"},
	{regexp.MustCompile(`\b[A-Z2-7]{26}\b`), "ID"},
	{regexp.MustCompile(`^(\S+(_index|\.term|\.lag|_ms|_s|_seconds|\.took)) [\d.e-]+$`), "$1 NUMBER"},
	{regexp.MustCompile(`  +`), "  "}, // the widths of columns depend on the masked parts
}

// measurement matches a number with its unit, such as 59m59.8s, 12.3KiB or 2 seconds.
var measurement = regexp.MustCompile(`\b\d[\w.µ]*( (ms|s|seconds?|minutes?)\b)?`)

// normalize replaces the values of the variables in all facts by their names, and applies the masks.
func (p *player) normalize() {
	var pairs []string
	longestFirst := func(a, b string) int { return cmp.Or(len(p.vars[b])-len(p.vars[a]), cmp.Compare(a, b)) }
	for _, name := range slices.SortedFunc(maps.Keys(p.vars), longestFirst) {
		if len(p.vars[name]) >= 5 { // a short value, such as a revision, also occurs by chance
			pairs = append(pairs, p.vars[name], fmt.Sprint("$", name))
		}
	}
	variables := strings.NewReplacer(pairs...)
	known := map[string]string{} // most facts repeat
	for i := range p.results {
		r := &p.results[i]
		for j, fact := range r.facts {
			if known[fact] == "" {
				known[fact] = variables.Replace(fact)
				for _, m := range p.masks {
					known[fact] = m.pattern.ReplaceAllString(known[fact], m.with)
				}
			}
			r.facts[j] = known[fact]
			if r.rough && j > 0 {
				r.facts[j] = measurement.ReplaceAllString(r.facts[j], "NUMBER")
			}
		}
		r.facts = slices.DeleteFunc(r.facts, func(fact string) bool { return fact == "…" })
	}
}

// changedFacts returns the facts that only old has behind "- ", and those that only this has behind "+ ". If the status
// or the exit code differs, it returns only that.
func changedFacts(old, this []string) (changes []string) {
	if old[0] != this[0] {
		return []string{"- " + old[0], "+ " + this[0]}
	}
	// common[i][j] is the length of the longest common subsequence of old[i:] and this[j:].
	common := make([][]int, len(old)+1)
	for i := len(old); i >= 0; i-- {
		common[i] = make([]int, len(this)+1)
		for j := len(this) - 1; j >= 0 && i < len(old); j-- {
			common[i][j] = max(common[i+1][j], common[i][j+1])
			if old[i] == this[j] {
				common[i][j] = common[i+1][j+1] + 1
			}
		}
	}
	for i, j := 0, 0; i < len(old) || j < len(this); {
		switch {
		case i < len(old) && j < len(this) && old[i] == this[j]:
			i, j = i+1, j+1
		case j == len(this) || i < len(old) && common[i+1][j] >= common[i][j+1]:
			changes = append(changes, "- "+old[i])
			i++
		default:
			changes = append(changes, "+ "+this[j])
			j++
		}
	}
	return changes
}
