package config

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/settkv/sett/kv/input"
)

// apply sets s to the value that one source gives.
func (l *Loaded) apply(s *setting, g given, env environment) error {
	var texts []string
	for _, raw := range g.texts {
		text := unquote(raw)
		if s.binding.kind == pathKind {
			var err error
			if text, err = l.meantPath(s, g.source, raw, env); err != nil {
				return err
			}
		}
		texts = append(texts, text)
	}
	items := input.List(strings.Join(texts, ","))
	i := slices.IndexFunc(items, s.meansDefault)
	switch {
	case i >= 0 && len(items) == 1:
		return s.reset(&l.Config)
	case i >= 0 && s.binding.list:
		return fmt.Errorf("want %s alone, or a list without it", items[i])
	}
	return s.binding.set(&l.Config, texts)
}

// reset gives s its built-in default.
func (s *setting) reset(c *Config) error {
	s.binding.clear(c)
	if s.def == "" {
		return nil
	}
	return s.binding.set(c, []string{s.def})
}

// meansDefault reports whether text is the manual's word for the default of s, or another word for it.
func (s *setting) meansDefault(text string) bool {
	word := input.Word(text)
	switch s.defDoc {
	case "":
		return false
	case "none", "never":
		return input.Off(word) || word == "no" || word == "false"
	case "all":
		return word == "all" || word == "any" || word == "*"
	}
	return word == s.defDoc
}

// unquote removes the blanks and one pair of quotes around a value. Docker's --env-file and the arguments of a container
// keep quotes that a shell removes, and YAML keeps the curly quotes of a word processor.
func unquote(text string) string {
	text = input.Secret(text)
	for _, pair := range [][2]string{{`"`, `"`}, {"'", "'"}, {"“", "”"}, {"‘", "’"}} {
		rest, opens := strings.CutPrefix(text, pair[0])
		inner, closes := strings.CutSuffix(rest, pair[1])
		if opens && closes && !strings.ContainsAny(inner, pair[0]+pair[1]) {
			return inner
		}
	}
	return text
}

// meantPath returns the path that raw means. If a file has raw as its literal name, that file stays in use with a
// warning: a node must find the data and the keys that it has always had under that name.
func (l *Loaded) meantPath(s *setting, source, raw string, env environment) (string, error) {
	path, err := env.path(raw)
	if path == raw && !s.meansDefault(path) && !strings.HasPrefix(path, "~") {
		return path, nil
	}
	literal := raw
	if err != nil {
		literal = oddParent(raw)
	}
	if _, missing := os.Lstat(literal); missing != nil {
		return path, err
	}
	l.Warnings = append(l.Warnings, fmt.Sprintf("%s (%s) is taken literally, because a file or directory named %q exists; "+
		"if you don't mean that one, stop the node and move it", s.name, source, literal))
	if s.meansDefault(raw) {
		return "./" + raw, nil
	}
	return raw, nil
}

// oddParent returns path up to the end of its last element that has a dollar sign, or else all of it.
func oddParent(path string) string {
	i := strings.LastIndexByte(path, '$')
	if length := strings.IndexByte(path[i+1:], '/'); i >= 0 && length >= 0 {
		return path[:i+1+length]
	}
	return path
}

// reference matches $NAME, ${NAME}, ${NAME:-default}, $(NAME) and an escaped dollar sign.
var reference = regexp.MustCompile(`\\\$|\$([A-Za-z_]\w*|\{[^}]*\}|\([^)]*\))`)

// template matches a placeholder of another program: $[[env.NAME]], {{ name }}, <%= name %>, %{name} or %NAME%.
var template = regexp.MustCompile(`\$\[\[.*?\]\]|\{\{.*?\}\}|<%.*?%>|%\{.*?\}|%[A-Z_]{3,}%`)

// path reads a path as a shell does: it removes quotes, and expands ~ and variables. It does not expand a URL.
func (e environment) path(text string) (string, error) {
	text = unquote(text)
	if strings.ContainsFunc(text, unicode.IsControl) {
		return "", errors.New("want a path without control characters; in YAML, write a path with backslashes in single quotes")
	}
	if t := template.FindString(text); t != "" {
		return "", fmt.Errorf("want a path, but %s is a template that Sett does not expand; write ${NAME} for a variable", t)
	}
	if strings.Contains(text, "://") {
		return text, nil
	}
	var err error
	text = reference.ReplaceAllStringFunc(text, func(ref string) string {
		if ref == `\$` {
			return "$"
		}
		name, fallback, optional := strings.Cut(strings.TrimSuffix(strings.TrimLeft(ref, "${"), "}"), ":-")
		value := cmp.Or(e.get(name), fallback)
		if value == "" && !optional || strings.Contains(fallback, "$") {
			err = cmp.Or(err, fmt.Errorf(`want a path whose variables are set, but %s is not; write \$ for a dollar sign`, ref))
		}
		return value
	})
	if err != nil {
		return "", err
	}
	return input.Path(text)
}
