// Package yamlfile parses a configuration file in YAML, and explains a syntax error by its line and its cause.
package yamlfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// Document returns the only YAML document in text that is not empty, or nil. An error begins with file. wantMapping is the
// message for a document that is only a scalar.
func Document(file string, text []byte, wantMapping string) (root *yaml.Node, err error) {
	for dec := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var doc yaml.Node
		switch err := dec.Decode(&doc); {
		case errors.Is(err, io.EOF):
			return root, nil
		case err != nil:
			return nil, syntaxError(file, text, err)
		case IsNull(doc.Content[0]):
		case root != nil:
			return nil, fmt.Errorf("%s: want one YAML document, found a second one", file)
		case doc.Content[0].Kind == yaml.ScalarNode:
			return nil, syntaxError(file, text, errors.New(wantMapping))
		default:
			root = doc.Content[0]
		}
	}
}

// IsNull reports whether n has no value.
func IsNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.Tag == "!!null" }

// Resolve follows an alias. The YAML library rejects cyclic aliases.
func Resolve(n *yaml.Node) *yaml.Node {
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
	{regexp.MustCompile(`^\s*([\w.-]+:|-)(\s|$)`), "the line is indented wrongly: settings begin in the first column, and the lines of a section or a list are indented alike"},
}

// hiddenSlip matches a line with a no-break space before its value. YAML accepts that line, and may reject the next.
var hiddenSlip = regexp.MustCompile(`^[\s\w.-]*:?\x{A0}`)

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
		if n > 0 && hiddenSlip.MatchString(lines[n-1]) {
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
	return len(doc.Content) == 0 || doc.Content[0].Kind == yaml.MappingNode || IsNull(doc.Content[0])
}
