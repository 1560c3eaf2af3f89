package main

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/snapshot/restore"
)

// keyPrinter prints the keys that a transfer changes, and their numbers for each prefix.
type keyPrinter struct {
	*connection
	list     bool
	byPrefix map[string]*restore.Changes
	err      error // of the first line that was not printed
}

func (k *keyPrinter) found(key string, action restore.Action) {
	group(k.byPrefix, key).Count(action)
	if (k.list || action == restore.Conflict) && k.err == nil {
		k.err = k.printDifference(key, action)
	}
}

// printDifference prints a line for a key that differs.
func (c *connection) printDifference(key string, action restore.Action) error {
	if c.output != outputJSON {
		return c.app.printf("%-6s  %s\n", string(action), shownName(key))
	}
	line := struct {
		Action string `json:"action"`
		Key    string `json:"key,omitzero"`
		Bytes  []byte `json:"key_base64,omitzero"`
	}{Action: string(action), Key: key}
	if !utf8.ValidString(key) {
		line.Key, line.Bytes = "", []byte(key)
	}
	return c.printJSON(line)
}

func (c *connection) printsTable() bool { return c.output == outputDefault || c.output == outputTable }

// changeCounts is the JSON of restore.Changes.
type changeCounts struct {
	Added     uint64 `json:"added"`
	Changed   uint64 `json:"changed"`
	Deleted   uint64 `json:"deleted"`
	Conflicts uint64 `json:"conflicts,omitzero"`
}

func countsOf(c *restore.Changes) changeCounts {
	return changeCounts{c.Added, c.Changed, c.Deleted, c.Conflicts}
}

// printCounts prints the summary. It fails if there were conflicts.
func (k *keyPrinter) printCounts(total restore.Changes, dryRun bool) error {
	if err := k.printSummary(total, dryRun); err != nil || total.Conflicts == 0 {
		return err
	}
	return &codedError{exitPrecondition, errors.New("the cluster keeps its own state of " +
		cli.Counted(total.Conflicts, "key") + " in conflict. To see the other side's values, import the same files into " +
		"the empty cluster of sett dev, and use sett get there; a key that is absent there was deleted or has expired")}
}

func (k *keyPrinter) printSummary(total restore.Changes, dryRun bool) error {
	if k.err != nil {
		return k.err
	}
	prefixes := map[string]changeCounts{}
	table := [][]string{{"PREFIX", "ADDED", "CHANGED", "DELETED"}}
	row := func(name string, n *restore.Changes) {
		table = append(table, []string{name, fmt.Sprint(n.Added), fmt.Sprint(n.Changed), fmt.Sprint(n.Deleted)})
	}
	for _, name := range slices.Sorted(maps.Keys(k.byPrefix)) {
		row(groupName(name), k.byPrefix[name])
		prefixes[name] = countsOf(k.byPrefix[name])
	}
	row("all", &total)
	if !k.printsTable() {
		return k.printResult(struct {
			changeCounts
			Prefixes map[string]changeCounts `json:"prefixes"`
		}{countsOf(&total), prefixes}, total.Added+total.Changed+total.Deleted, "")
	}
	if err := k.printTable(nil, table); err != nil {
		return err
	}
	line, conflicts := "added %d, changed %d and deleted %d keys%s\n", ""
	if dryRun {
		line = "would add %d, change %d and delete %d keys%s\n"
	}
	if total.Conflicts > 0 {
		conflicts = "; " + cli.Counted(total.Conflicts, "key") + " in conflict"
	}
	return k.app.printf(line, total.Added, total.Changed, total.Deleted, conflicts)
}

// otherPrefixes stands for the prefixes beyond maxPrefixes. No other name lacks a slash at its end.
const otherPrefixes = "others"

// group returns the counts of the key's prefix, which ends with its first slash. The name of a key without a slash is "".
func group[T any](groups map[string]*T, key string) *T {
	name := key[:strings.IndexByte(key, '/')+1]
	if groups[name] == nil && len(groups) >= maxPrefixes {
		name = otherPrefixes
	}
	groups[name] = cmp.Or(groups[name], new(T))
	return groups[name]
}

// groupName returns the name of a group for a table.
func groupName(name string) string {
	switch name {
	case "":
		return "(no prefix)"
	case otherPrefixes:
		return "(others)"
	}
	return fmt.Sprintf("%q", name)
}
