package cli

import (
	"bytes"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// This file recognises input that is valid, but probably not what the user meant. Each function whose name ends in
// Mistake describes the mistake, or returns "" if it finds nothing.

// fileName matches names that mean a file even if there is none. Handles such as alice.dev or scope/name don't match.
var fileName = regexp.MustCompile(`(?i)^(\.\.?|~|[a-z]:)?[/\\]\S+$|` +
	`^\S+\.(jsonl?|ndjson|ya?ml|toml|hcl|xml|html|sql|txt|csv|conf|cfg|ini|env|properties|pem|crt|key|bin|gz|backup)$`)

// isFileReference reports whether s is @ and the name of a file or of standard input, as curl and Consul take it.
func isFileReference(s string) bool {
	name, ok := strings.CutPrefix(s, "@")
	if !ok || name == input.Stdin || fileName.MatchString(name) {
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
		return `the value would be the text "-" (to read standard input, leave VALUE out)`
	case isFileReference(value):
		return fmt.Sprintf("the value would be the text %q (to read that file, give its name to --file)", value)
	case strings.HasSuffix(value, "\r"):
		return "the value ends in a carriage return (does the script have Windows line ends?)"
	}
	return ""
}

// InputMistake checks a value that was read from standard input, because the command line has none.
func InputMistake(key string, value []byte) string {
	switch {
	case len(value) == 0 && strings.Contains(key, "="):
		return fmt.Sprintf("the key %q has no value (separate KEY and VALUE with a blank, not with =)", key)
	case len(value) == 0:
		return "there is no VALUE, and standard input is empty (is a shell variable unset?)"
	case bytes.HasPrefix(value, []byte("\uFEFF")):
		return "the value begins with a byte order mark"
	case len(value) >= 4 && (string(value[:2]) == "\xff\xfe" && value[3] == 0 || string(value[:3]) == "\xfe\xff\x00"):
		return "the value looks like UTF-16 text"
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

// joinedRules matches a prefix that contains another rule, as a/=read,b/=write gives.
var joinedRules = regexp.MustCompile(`=(read|write|delete|watch|none)?[,; ]`)

// PolicyMistake checks a policy.
func PolicyMistake(p kv.Policy) string {
	allows := slices.ContainsFunc(p.Rules, func(r kv.Rule) bool { return len(r.Rights) > 0 })
	if len(p.Ranges)+len(p.Cluster) == 0 && !allows {
		return "the policy would allow nothing (give --allow, --allow-all or --cluster)"
	}
	for _, r := range p.Rules {
		// Keys of etcd begin with a slash. It is a mistake if it moves a forbidden prefix out of another rule.
		unslashed := strings.TrimLeft(r.Prefix, "/")
		misses := len(r.Rights) == 0 && slices.ContainsFunc(p.Rules, func(other kv.Rule) bool {
			return other.Prefix != "" && strings.HasPrefix(unslashed, other.Prefix)
		})
		switch {
		case joinedRules.MatchString(r.Prefix):
			return fmt.Sprintf("%q is one prefix (give --allow once for each prefix)", r.Prefix)
		case PrefixMistake(unslashed) != "", unslashed != r.Prefix && misses:
			return PrefixMistake(r.Prefix)
		}
	}
	return ""
}
