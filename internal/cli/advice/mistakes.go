package advice

import (
	"bytes"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// This file recognises input that is valid, but probably not what the user meant. Each function whose name ends in
// Mistake returns a warning, or "" if it finds nothing.

// IsFileReference reports whether s is @ and the name of a file or of standard input, as curl, Consul and Vault take it.
func IsFileReference(s string) bool {
	name, ok := strings.CutPrefix(s, "@")
	if !ok || name == input.Stdin {
		return ok
	}
	path, err := input.Path(name)
	if err != nil {
		return false
	}
	info, err := os.Stat(path)
	return err == nil && !info.IsDir()
}

// ArgumentMistake checks a value that is an argument.
func ArgumentMistake(value string) string {
	switch {
	case value == input.Stdin:
		return `the value is the text "-"; to read standard input, leave VALUE out or use --file -`
	case IsFileReference(value):
		return fmt.Sprintf("the value is the text %q, not the content of that file; to read the file, give its name to --file", value)
	case strings.HasSuffix(value, "\r"):
		return "the value ends in a carriage return; does the script have Windows line ends?"
	}
	return ""
}

// ContentMistake checks a value that was read from a file, or from standard input if file is "".
func ContentMistake(key string, value []byte, file string) string {
	switch {
	case file == "" && len(value) == 0 && strings.Contains(key, "="):
		return fmt.Sprintf("the key is %q and its value is empty; separate KEY and VALUE with a blank, not with =", key)
	case file == "" && len(value) == 0:
		return `the value is empty, because standard input is; for an empty value, give "" as VALUE`
	case bytes.HasPrefix(value, []byte("\uFEFF")):
		return "the value begins with a byte order mark, which is stored with it"
	case len(value) >= 4 && (string(value[:2]) == "\xff\xfe" && value[3] == 0 || string(value[:3]) == "\xfe\xff\x00"):
		return "the value looks like UTF-16 text, and is stored in that encoding"
	}
	return ""
}

// KeyMistake checks a key that is written.
func KeyMistake(key string) string {
	if input.Secret(key) != key {
		return fmt.Sprintf("the key %q begins or ends with a blank or an invisible character", key)
	}
	return ""
}

// wildcard matches the patterns of shells, Vault (+), NATS (>) and regular expressions.
var wildcard = regexp.MustCompile(`\*|(^|/)\+(/|$)|(^|[./])>$|^\^`)

// PrefixMistake checks a prefix.
func PrefixMistake(prefix string) string {
	if at := wildcard.FindStringIndex(prefix); at != nil {
		text := fmt.Sprintf("the prefix %q has no wildcards: it matches only keys that begin with exactly these characters", prefix)
		if plain := strings.TrimRight(prefix, "*"); len(plain) == at[0] {
			text += fmt.Sprintf("; did you mean %q?", plain)
		}
		return text
	}
	switch {
	case strings.HasPrefix(prefix, "/"):
		return fmt.Sprintf("the prefix %q matches only keys that begin with a slash; the key of /v1/kv/a is \"a\"", prefix)
	case strings.HasPrefix(prefix, "--"):
		return fmt.Sprintf("the prefix is %q, which looks like a flag; is the value of --prefix missing?", prefix)
	case input.Secret(prefix) != prefix:
		return fmt.Sprintf("the prefix %q begins or ends with a blank or an invisible character", prefix)
	case strings.HasPrefix(prefix, "'") || strings.HasPrefix(prefix, `"`):
		return fmt.Sprintf("the prefix %q begins with a quote, which the shell did not remove", prefix)
	}
	return ""
}

// TxnMistake checks the prefixes of a transaction for wildcards.
func TxnMistake(body []byte) string {
	type operation map[string]struct {
		Prefix string `json:"prefix"`
	}
	var t struct {
		Then []operation `json:"then"`
		Else []operation `json:"else"`
	}
	_ = wire.Unmarshal(body, &t) // the node has accepted the body
	for _, op := range slices.Concat(t.Then, t.Else) {
		for _, fields := range op {
			if wildcard.MatchString(fields.Prefix) {
				return PrefixMistake(fields.Prefix)
			}
		}
	}
	return ""
}

// joinedRules matches a prefix that contains another rule, as a/=read,b/=write gives.
var joinedRules = regexp.MustCompile(`=(read|write|delete|watch|none)?[,; ]`)

// PolicyMistakes checks a policy.
func PolicyMistakes(p kv.Policy) (warnings []string) {
	if len(p.Rules)+len(p.Ranges)+len(p.Cluster) == 0 {
		return []string{"the policy allows nothing; give --allow or --cluster"}
	}
	for _, r := range p.Rules {
		w := PrefixMistake(r.Prefix)
		if joinedRules.MatchString(r.Prefix) {
			w = fmt.Sprintf("%q is one prefix; give --allow once for each prefix", r.Prefix)
		}
		if w != "" && len(r.Rights) == 0 {
			w = "a rule may not forbid what you expect: " + w
		}
		warnings = append(warnings, w)
	}
	return warnings
}
