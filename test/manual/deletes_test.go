package manual

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// deleting matches the rest of a line from a command or a request that can delete many keys.
	deleting = regexp.MustCompile(`(curl .*)?(DELETE\b.*/v1/(kv|locks)|/v1/undo\?|\ball=\w+&).*|` +
		`\b(sett (del|rm|delete|undo|restore|snapshot restore)|etcdctl del) .*`)
	quoted = regexp.MustCompile(`'[^']*'|"[^"]*"`)

	// slips are the forms of such a command that delete more if a shell drops a part. ↵ is a continued line.
	slips = map[string]*regexp.Regexp{
		"a cut at & leaves a wider request": regexp.MustCompile(
			`\b(all|prefix|start|end|revision|from|since|lease)=\S*&(match|prefix|start|end|author|to|until|fence)=|` +
				`kv\?match=[^*]\S*&(prefix|start|end)=`),
		"an unset variable widens the range; write ${NAME:?}": regexp.MustCompile(
			`(\b(start|end)="?|\b(prefix|match)[= ]"?[^\s"&$]+|etcdctl del .*)\$(\w|\{\w+\})|` +
				`\b(prefix|match)[= ]"?\$(\w+|\{\w+\})"?[^\s\w"&]`),
		"a lost line drops a restriction": regexp.MustCompile(
			`↵.*(--(match|prefix|author|until|at|revision|dry-run|missing-only|if-match)\b|\b(match|start|end)=|If-Match)`),
		"--match must precede --prefix, which is a whole delete": regexp.MustCompile(`del .*--prefix .*--match`),
	}
	unquoted = regexp.MustCompile(`^curl .*\S[&*]|--(match|prefix)[= ]\S*\*`)
)

// slipsOf returns the number of deleting commands in a text, and a line for each way in which a shell can widen one.
func slipsOf(text string) (commands int, found []string) {
	text = strings.ReplaceAll(text, "\\\n", "↵")
	for _, line := range strings.FieldsFunc(text, func(r rune) bool { return r == '\n' || r == '`' }) {
		has := func(word string) bool { return strings.Contains(line, word) }
		if !slices.ContainsFunc([]string{"/v1/", "all=", "sett ", "etcdctl "}, has) || !deleting.MatchString(line) {
			continue
		}
		commands++
		command := deleting.FindString(line)
		for reason, slip := range slips {
			if slip.MatchString(command) {
				found = append(found, command+": "+reason)
			}
		}
		if unquoted.MatchString(quoted.ReplaceAllString(command, "Q")) {
			found = append(found, command+": & and * need quotes")
		}
	}
	return commands, found
}

// The sources have the help and the error messages.
func TestNoExampleTurnsIntoAWiderDelete(t *testing.T) {
	kinds := []string{".md", ".go", ".sh", ".py", ".js", ".mjs", ".html", ".yaml", ".yml", ".txt"}
	total := 0
	for _, name := range files(t, ".") {
		if !slices.Contains(kinds, path.Ext(name)) || strings.HasSuffix(name, "_test.go") ||
			strings.HasPrefix(name, "test/") {
			continue
		}
		commands, found := slipsOf(read(t, name))
		total += commands
		for _, slip := range found {
			t.Errorf("%s: %s", name, slip)
		}
	}
	if total < 50 {
		t.Errorf("only %d deleting commands were found", total)
	}
}

func TestSlipsAreFound(t *testing.T) {
	for text, want := range map[string]bool{
		"use `all=true&match=*.tmp`":                         true,
		`curl -X DELETE 'h/v1/kv?prefix=a/&match=*.tmp'`:     true,
		`DELETE /v1/kv?start=a&end=b`:                        true,
		`POST /v1/undo?revision=3&prefix=a`:                  true,
		`curl -X DELETE h/v1/kv?prefix=a&atomic=0`:           true,
		`curl -G -X DELETE -d start=a -d "end=$END" h/v1/kv`: true,
		`sett del --prefix "users/$ID"`:                      true,
		`sett del --prefix "$APP/"`:                          true,
		`sett del --match *.tmp --prefix a`:                  true,
		`sett del --prefix a --match '*.tmp'`:                true,
		"sett restore f \\\n --prefix a":                     true,
		`etcdctl del --prefix "$P"`:                          true,
		`curl -X DELETE 'h/v1/kv?match=*.tmp&all=true'`:      false,
		`sett del --match '*.tmp' --prefix "users/${ID:?}"`:  false,
		`sett del --prefix "$APP"`:                           false,
	} {
		if commands, found := slipsOf(text); commands != 1 || (len(found) > 0) != want {
			t.Errorf("%s has %d commands and the slips %q", text, commands, found)
		}
	}
}
