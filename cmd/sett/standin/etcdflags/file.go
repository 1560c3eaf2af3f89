package etcdflags

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/settkv/sett/config/yamlfile"
	"github.com/settkv/sett/kv/input"
)

// sections has the mappings of a configuration file, and the prefix that makes a flag of each of their keys.
var sections = map[string]string{"client-transport-security": "", "peer-transport-security": "peer-", "socket-options": "socket-", "discovery-config": "discovery-"}

// fileKeys has the keys of sections whose flag has another name.
var fileKeys = map[string]string{
	"allowed-cn": "client-cert-allowed-cn", "allowed-hostname": "client-cert-allowed-hostname", "crl-file": "client-crl-file",
	"peer-allowed-cn": "peer-cert-allowed-cn", "peer-allowed-hostname": "peer-cert-allowed-hostname",
	"skip-client-san-verification": "peer-skip-client-san-verification",
}

// fileDurations has the translated durations, which a file may give in nanoseconds.
var fileDurations = []string{
	"watch-progress-notify-interval", "warning-unary-request-duration", "corrupt-check-time",
	"grpc-keepalive-min-time", "grpc-keepalive-interval", "grpc-keepalive-timeout",
}

const wantMapping = `want a mapping of etcd's settings, such as "name: one"`

// fileReader collects the flags of a configuration file.
type fileReader struct {
	*Plan
	path  string
	known map[string]spec
	flags values
}

func (p *Plan) readFile(path string, known map[string]spec) (values, error) {
	text, err := input.ReadText(path)
	if err != nil {
		return nil, fmt.Errorf("read --config-file: %w", err)
	}
	r := fileReader{Plan: p, path: path, known: known, flags: values{}}
	root, err := yamlfile.Document(path, text, wantMapping)
	if root != nil {
		err = r.mapping(root, "")
	}
	return r.flags, err
}

func (r *fileReader) place(n *yaml.Node) string { return fmt.Sprintf("%s:%d", r.path, n.Line) }

// mapping reads the top of the file, or a section.
func (r *fileReader) mapping(n *yaml.Node, section string) error {
	if yamlfile.IsNull(n) {
		return nil
	}
	if n.Kind != yaml.MappingNode {
		return fmt.Errorf("%s: %s", r.place(n), wantMapping)
	}
	var entries map[string]yaml.Node // Decode resolves <<, and finds a key that is there twice
	if err := n.Decode(&entries); err != nil {
		return fmt.Errorf("%s: %s", r.path, strings.Join(strings.Fields(err.Error()), " "))
	}
	keys := map[string]*yaml.Node{}
	for i := 0; i < len(n.Content); i += 2 {
		keys[n.Content[i].Value] = n.Content[i]
	}
	var inOrder [][2]*yaml.Node
	for name, value := range entries {
		inOrder = append(inOrder, [2]*yaml.Node{cmp.Or(keys[name], &yaml.Node{Value: name, Line: value.Line}), yamlfile.Resolve(&value)})
	}
	slices.SortFunc(inOrder, func(a, b [2]*yaml.Node) int { return cmp.Or(a[0].Line-b[0].Line, a[0].Column-b[0].Column) })
	for _, e := range inOrder {
		r.fail(r.entry(e[0], e[1], section))
	}
	return nil
}

func (r *fileReader) entry(key, value *yaml.Node, section string) error {
	name := strings.ToLower(key.Value) // as etcd does
	if _, ok := sections[name]; ok && section == "" {
		return r.mapping(value, name)
	}
	name = sections[section] + name
	s, ok := r.known[cmp.Or(fileKeys[name], name)]
	if !ok {
		return r.unknown(key, value, section)
	}
	text, err := scalars(value)
	if value.Tag == "!!int" && slices.Contains(fileDurations, s.name) {
		text += "ns"
	}
	switch earlier, again := r.flags[s.name]; {
	case err == nil && text == "":
		return nil
	case err == nil:
		if err = r.flags.set(s, text); err == nil && again && (earlier != r.flags[s.name] || s.treatment == protecting) {
			return fmt.Errorf("%s: setting %q is also set in %s: keep one, or check the indentation", r.place(key), key.Value, r.lines[s.name])
		}
	}
	if err != nil {
		return fmt.Errorf("%s: bad value for %s: %w", r.place(key), key.Value, err)
	}
	r.lines[s.name] = r.place(key)
	return nil
}

// unknown handles a key that names no flag. etcd ignores it. Here it is an error if it was probably meant to have an effect.
func (r *fileReader) unknown(key, value *yaml.Node, section string) error {
	prefix, what := sections[section], fmt.Sprintf("%s: unknown setting %q", r.place(key), key.Value)
	s, similar := nearest(prefix+key.Value, r.known)
	if name := input.Closest(strings.ReplaceAll(key.Value, "_", "-"), slices.Sorted(maps.Keys(sections))); name != "" {
		return fmt.Errorf("%s; did you mean %s, in the first column?", what, name)
	}
	switch _, top := r.known[key.Value]; {
	case strings.Contains(key.Value, "\u00a0"):
		return fmt.Errorf("%s: it has a no-break space, as text from a web page often has; replace it with a space", what)
	case top:
		return fmt.Errorf("%s: it is not part of %q; correct its name or its indentation", what, section)
	case similar && s.treatment != ignored:
		return fmt.Errorf("%s; did you mean %s?", what, strings.TrimPrefix(s.name, prefix))
	case strings.HasSuffix(section, "-security"):
		return fmt.Errorf("%s: %s has cert-file, key-file, trusted-ca-file, client-cert-auth, auto-tls, allowed-cn, allowed-hostname and crl-file", what, section)
	case value.Kind == yaml.MappingNode && value.Anchor == "" && slices.ContainsFunc(value.Content, r.protects):
		return fmt.Errorf("%s has settings of TLS: those belong below client-transport-security or peer-transport-security", what)
	case similar:
		r.note("%s is ignored; did you mean %s?", what, strings.TrimPrefix(s.name, prefix))
	default:
		r.note("%s is ignored", what)
	}
	return nil
}

// protects reports whether key names a flag that asks for protection.
func (r *fileReader) protects(key *yaml.Node) bool {
	s, ok := r.known[key.Value]
	return ok && s.treatment == protecting
}

// scalars returns the text of a scalar, or of a list of scalars with commas between them.
func scalars(n *yaml.Node) (string, error) {
	items := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode {
		items = n.Content
	}
	var texts []string
	for _, item := range items {
		switch item = yamlfile.Resolve(item); {
		case item.Kind != yaml.ScalarNode:
			return "", errors.New("want a value or a list of values; check the indentation, and put a value that begins with { or [ in quotes")
		case !strings.HasPrefix(item.Tag, "!!") || item.Tag == "!!binary":
			return "", fmt.Errorf("the YAML tag %s is not evaluated; write the value itself", item.Tag)
		case !yamlfile.IsNull(item):
			texts = append(texts, item.Value)
		}
	}
	return strings.Join(texts, ","), nil
}

var flagInText = regexp.MustCompile(`--([a-z-]+)`)

// locate adds to err the place in the configuration file of the first flag that err names.
func (p *Plan) locate(err error) error {
	if err == nil {
		return nil
	}
	for _, match := range flagInText.FindAllStringSubmatch(err.Error(), -1) {
		if line := p.lines[match[1]]; line != "" {
			return fmt.Errorf("%s: %w", line, err)
		}
	}
	return err
}
