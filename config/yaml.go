package config

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/settkv/sett/config/yamlfile"
	"github.com/settkv/sett/kv/input"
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
	root, err := yamlfile.Document(file, text, wantMapping)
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
	if yamlfile.IsNull(n) {
		return nil
	}
	if n.Kind != yaml.MappingNode {
		return r.errorf(n, wantMapping)
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, value := n.Content[i], yamlfile.Resolve(n.Content[i+1])
		if prefix == "" && key.Value+"." == badgerPrefix {
			if err := r.mapping(value, badgerPrefix); err != nil {
				return err
			}
			continue
		}
		name := prefix + key.Value
		s, ok := r.byName[name]
		if !ok {
			// The key alone finds a setting that is indented wrongly. %q shows a no-break space.
			hint := cmp.Or(suggestion(name, r.names), suggestion(key.Value, r.names))
			return r.errorf(key, "unknown setting %q%s", name, hint)
		}
		if _, ok := r.found[name]; ok {
			return r.errorf(key, "setting %q is there twice", name)
		}
		if s.def == "" && value.Kind == yaml.ScalarNode && value.Value == "" { // as templates leave an optional setting
			r.found[name] = given{}
			continue
		}
		texts, err := r.texts(value, s)
		if err != nil {
			return err
		}
		r.found[name] = given{texts: texts, source: fmt.Sprintf("yaml %s:%d", r.file, key.Line)}
	}
	return nil
}

// texts returns the texts of a scalar, or of a sequence of scalars.
func (r *yamlReader) texts(n *yaml.Node, s *setting) ([]string, error) {
	switch {
	case yamlfile.IsNull(n):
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
			if item = yamlfile.Resolve(item); item.Kind != yaml.ScalarNode || yamlfile.IsNull(item) {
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
