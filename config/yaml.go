package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/settkv/sett/internal/base/input"
)

// fromFile returns the values in a YAML file, by name of setting. An unknown or repeated key is
// an error. An empty path has no values.
func fromFile(file string, settings []setting) (map[string]given, error) {
	if file == "" {
		return nil, nil
	}
	text, err := input.ReadText(file)
	if err != nil {
		return nil, fmt.Errorf("read the configuration file: %w", err)
	}
	if file == input.Stdin {
		file = "stdin"
		if len(text) == 0 { // the node would start with other data and addresses than the user meant
			return nil, errors.New("the configuration on standard input is empty; a container needs docker run -i to read it")
		}
	}
	root, err := document(file, text)
	if root == nil {
		return nil, err
	}
	r := yamlReader{file: file, byName: make(map[string]*setting, len(settings)), found: map[string]given{}}
	for i := range settings {
		r.byName[settings[i].name] = &settings[i]
		r.names = append(r.names, settings[i].name)
	}
	return r.found, r.mapping(root, "")
}

// document returns the only YAML document in text that is not empty, or nil.
func document(file string, text []byte) (root *yaml.Node, err error) {
	for dec := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var doc yaml.Node
		switch err := dec.Decode(&doc); {
		case errors.Is(err, io.EOF):
			return root, nil
		case err != nil:
			return nil, syntaxError(file, text, err)
		case isNull(doc.Content[0]):
		case root != nil:
			return nil, fmt.Errorf("%s: want one YAML document, found a second one", file)
		case doc.Content[0].Kind == yaml.ScalarNode:
			return nil, syntaxError(file, text, errors.New(wantMapping))
		default:
			root = doc.Content[0]
		}
	}
}

const wantMapping = `want a mapping of settings, such as "raft-addr: 10.0.0.1:7000"`

type yamlReader struct {
	file   string
	byName map[string]*setting
	names  []string
	found  map[string]given
}

func (r *yamlReader) errorf(n *yaml.Node, format string, args ...any) error {
	return fmt.Errorf("%s:%d: %s", r.file, n.Line, fmt.Sprintf(format, args...))
}

// mapping reads the keys and values of n. prefix is "" or, in the nested mapping, "badger.".
func (r *yamlReader) mapping(n *yaml.Node, prefix string) error {
	if isNull(n) {
		return nil
	}
	if n.Kind != yaml.MappingNode {
		return r.errorf(n, wantMapping)
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, value := n.Content[i], resolve(n.Content[i+1])
		if prefix == "" && key.Value+"." == badgerPrefix {
			if err := r.mapping(value, badgerPrefix); err != nil {
				return err
			}
			continue
		}
		name := prefix + key.Value
		s, ok := r.byName[name]
		if !ok {
			return r.unknown(key, prefix)
		}
		if _, ok := r.found[name]; ok {
			return r.errorf(key, "setting %q is there twice", name)
		}
		texts, err := r.texts(value, s)
		if err != nil {
			return err
		}
		r.found[name] = given{texts: texts, source: fmt.Sprintf("yaml %s:%d", r.file, key.Line)}
	}
	return nil
}

// unknown returns the error for a key that names no setting.
func (r *yamlReader) unknown(key *yaml.Node, prefix string) error {
	typed := prefix + key.Value
	if strings.Contains(typed, "\u00a0") {
		return r.errorf(key, "unknown setting %q: it has a no-break space, as text from a web page often has; replace it with a space", typed)
	}
	for _, name := range r.names {
		rest, nested := strings.CutPrefix(name, badgerPrefix)
		switch s := spelling(key.Value); {
		case nested && prefix == "" && s == spelling(rest):
			return r.errorf(key, "unknown setting %q: indent it below \"badger:\", or write it as %q", typed, name)
		case !nested && prefix != "" && s == spelling(name):
			return r.errorf(key, "unknown setting %q: %s is not part of \"badger:\"; remove its indentation", typed, name)
		case nested && (s == spelling(name) || s == spelling(rest)):
			return r.errorf(key, "unknown setting %q: write it as \"badger: {%s: …}\"", typed, rest)
		case s == spelling(name):
			return r.errorf(key, "unknown setting %q: write it as %q", typed, name)
		}
	}
	return r.errorf(key, "unknown setting %q%s", typed, suggestion(typed, r.names))
}

// texts returns the texts of a scalar, or of a sequence of scalars.
func (r *yamlReader) texts(n *yaml.Node, s *setting) ([]string, error) {
	switch {
	case isNull(n):
		if s.binding.list {
			return nil, nil
		}
		if n.Value != "" {
			return nil, r.errorf(n, "setting %q has no value: %s is null in YAML; remove the line, or put the value in quotes", s.name, n.Value)
		}
		return nil, r.errorf(n, "setting %q has no value", s.name)
	case !strings.HasPrefix(n.Tag, "!!") || n.Tag == "!!binary":
		return nil, r.errorf(n, "setting %q has the YAML tag %s, which Sett does not evaluate; write the value itself", s.name, n.Tag)
	case n.Kind == yaml.ScalarNode:
		return []string{n.Value}, nil
	case n.Kind == yaml.SequenceNode && s.binding.list:
		texts := make([]string, 0, len(n.Content))
		for _, item := range n.Content {
			if item = resolve(item); item.Kind != yaml.ScalarNode || isNull(item) {
				return nil, r.errorf(item, "setting %q wants a list of plain values", s.name)
			}
			texts = append(texts, item.Value)
		}
		return texts, nil
	}
	found := "a list; a value that begins with [ needs quotes"
	if n.Kind == yaml.MappingNode {
		found = "a mapping; check the indentation, and put a value that begins with { in quotes"
	}
	return nil, r.errorf(n, "setting %q wants %s, not %s", s.name, s.binding.kind, found)
}

func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.Tag == "!!null" }

// resolve follows an alias. The YAML library rejects cyclic aliases.
func resolve(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// lineSlips has the causes for which YAML rejects a line or reads it as something else than a setting. The first match counts.
var lineSlips = []struct {
	line  *regexp.Regexp
	cause string
}{
	{regexp.MustCompile(`^ *\t`), "the line is indented with a tab; YAML allows only spaces"},
	{regexp.MustCompile(`\x{A0}`), "the line has a no-break space, as text from a web page often has; replace it with a space"},
	{regexp.MustCompile(`[\x00-\x08\x0b-\x1f]`), "the line has a control character; remove it"},
	{regexp.MustCompile(`^\s*(export )?[\w.-]+\s*=`), `want "name: value", with a colon instead of =`},
	{regexp.MustCompile("^\\s*```"), "the line is the fence of a Markdown code block; remove it"},
	{regexp.MustCompile(`^\s*(//|;)`), "a comment begins with #"},
	{regexp.MustCompile(`^\s*[\w.-]+:\S`), "want a space after the colon"},
	{regexp.MustCompile(`^\s*-[^\s-]`), "want a space after the dash"},
	{regexp.MustCompile(`^\s*\w[\w.-]*\s+[^:]*(:\S.*)?$`), `want "name: value", with a colon after the name`},
	{regexp.MustCompile(`\[[\w:.%]*\]:\d`), `an IPv6 address with a port needs quotes, as in "[::1]:8080"`},
	{regexp.MustCompile(`"[^"]*\\`), "a backslash in double quotes begins an escape; use single quotes"},
	{regexp.MustCompile(`\{\{`), "the line has a template that was not filled in"},
	{regexp.MustCompile("(: |^\\s*- |[\\[,])\\s*([*@%`]|-\\s*(#|$))"), "a value that is - or begins with *, @ or % needs quotes"},
	{regexp.MustCompile(`^[^"']*("[^"]*|'[^']*)$`), "a quote is not closed"},
	{regexp.MustCompile(`\[[^\]]*$|\{[^}]*$`), "a bracket is not closed"},
	{regexp.MustCompile(`: .*:(\s|$)`), `want one setting in a line; a value with a colon before a space or at its end needs quotes`},
	{regexp.MustCompile(`^\s*([\w.-]+:|-)(\s|$)`), "the line is indented wrongly: settings begin in the first column, and the lines below badger: or a list are indented alike"},
}

// maxExplainedLines bounds the work of syntaxError, which parses the text once for each line.
const maxExplainedLines = 2000

// syntaxError returns an error that names the line and the cause of err, for which text is no YAML mapping. The library's
// line is often that of the enclosing block, so syntaxError finds the longest run of first lines that is a mapping, and
// blames the next line.
func syntaxError(file string, text []byte, err error) error {
	lines := strings.Split(string(text), "\n")
	if len(lines) <= maxExplainedLines {
		n := len(lines) - 1
		for n > 0 && !isMapping(strings.Join(lines[:n], "\n")) {
			n--
		}
		if !utf8.ValidString(lines[n]) {
			return fmt.Errorf("%s:%d: the line is not UTF-8; save the file as UTF-8", file, n+1)
		}
		for _, slip := range lineSlips {
			if slip.line.MatchString(lines[n]) {
				return fmt.Errorf("%s:%d: %s", file, n+1, slip.cause)
			}
		}
	}
	return fmt.Errorf("%s: %s", file, strings.Join(strings.Fields(err.Error()), " ")) // on one line
}

// isMapping reports whether text is a YAML mapping, or empty.
func isMapping(text string) bool {
	var doc yaml.Node
	if yaml.Unmarshal([]byte(text), &doc) != nil {
		return false
	}
	return len(doc.Content) == 0 || doc.Content[0].Kind == yaml.MappingNode || isNull(doc.Content[0])
}
