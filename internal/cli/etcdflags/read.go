// Package etcdflags translates the command line, the variables and the configuration file of etcd into Sett's settings.
package etcdflags

import (
	"cmp"
	"flag"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/settkv/sett/internal/base/input"
)

// values holds flags by their name in the table. A boolean is "true" or "false". An empty value counts as not set.
type values map[string]string

func (v values) set(s spec, text string) error {
	if s.boolean && text != "" {
		on, err := input.Bool(text)
		if err != nil {
			return err
		}
		text = strconv.FormatBool(on)
	}
	v[s.name] = text
	return nil
}

// read returns the flags that hold. As in etcd, a configuration file replaces the command line and the variables.
func (p *Plan) read(args, environ []string) (values, error) {
	v, known := values{}, specs()
	for _, variable := range environ {
		name, text, _ := strings.Cut(variable, "=")
		rest, ours := strings.CutPrefix(name, "ETCD_")
		s, ok := known[strings.ToLower(strings.ReplaceAll(rest, "_", "-"))]
		switch {
		case !ours || text == "":
		case name == rootPassword || name == rootPasswordFile: // Plan.logins reads them
		case !ok || s.name == "version": // images and Kubernetes set ETCD_VERSION, ETCD_PORT and the like
			p.note("%s is ignored: it is not a setting of etcd", name)
		default:
			if err := v.set(s, text); err != nil {
				return nil, fmt.Errorf("bad value for %s: %w", name, err)
			}
		}
	}
	fs := flag.NewFlagSet("etcd", flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	for name, s := range known {
		define := fs.Func
		if s.boolean {
			define = fs.BoolFunc
		}
		define(name, "", func(text string) error { return v.set(s, text) })
	}
	if err := fs.Parse(args); err != nil {
		return nil, err
	}
	if fs.NArg() > 0 {
		return nil, fmt.Errorf("%q is not a flag; a boolean takes its value after =, as in --client-cert-auth=true", fs.Arg(0))
	}
	path := v["config-file"]
	if path == "" || v["version"] == "true" {
		return v, nil
	}
	file, err := readFile(path, known)
	if err != nil {
		return nil, fmt.Errorf("--config-file %s: %w", path, err)
	}
	for _, name := range slices.Sorted(maps.Keys(v)) {
		switch s := known[name]; {
		case name == "config-file" || v[name] == file[name]:
		case (s.treatment == protecting || s.treatment == refused) && !s.asksNothing(v[name]):
			return nil, fmt.Errorf("--%s would have no effect, because --config-file replaces all flags and variables: move it into %s", name, path)
		default:
			p.note("--%s is ignored: --config-file replaces all flags and variables", name)
		}
	}
	return file, nil
}

// sections has the mappings of a configuration file, and the prefix that makes a flag of each of their keys.
var sections = map[string]string{"client-transport-security": "", "peer-transport-security": "peer-", "socket-options": "socket-", "discovery-config": "discovery-"}

// fileKeys has the keys of sections whose flag has another name.
var fileKeys = map[string]string{
	"allowed-cn": "client-cert-allowed-hostname", "allowed-hostname": "client-cert-allowed-hostname",
	"peer-allowed-cn": "peer-cert-allowed-cn", "peer-allowed-hostname": "peer-cert-allowed-hostname",
}

// fileDurations has the translated durations, which a file may give in nanoseconds.
var fileDurations = []string{"watch-progress-notify-interval", "warning-unary-request-duration"}

func readFile(path string, known map[string]spec) (values, error) {
	text, err := input.ReadText(path)
	if err != nil {
		return nil, err
	}
	var top map[string]yaml.Node
	if err := yaml.Unmarshal(text, &top); err != nil {
		return nil, err
	}
	v := values{}
	for _, key := range slices.Sorted(maps.Keys(top)) {
		node := top[key]
		prefix, isSection := sections[key]
		entries := map[string]yaml.Node{key: node}
		if isSection {
			clear(entries)
			if err := node.Decode(&entries); err != nil {
				return nil, fmt.Errorf("%s: %w", key, err)
			}
		}
		for key, node := range entries {
			s, ok := known[cmp.Or(fileKeys[prefix+key], prefix+key)]
			if !ok {
				return nil, fmt.Errorf("line %d: %q is not a setting of etcd", node.Line, key)
			}
			if err := v.setNode(s, &node); err != nil {
				return nil, fmt.Errorf("line %d: bad value for %s: %w", node.Line, key, err)
			}
		}
	}
	return v, nil
}

// setNode sets a flag to a YAML scalar or list.
func (v values) setNode(s spec, node *yaml.Node) error {
	list := make([]string, 1)
	if node.Decode(&list[0]) != nil {
		if err := node.Decode(&list); err != nil {
			return err
		}
	}
	text := strings.Join(list, ",")
	if text == "" {
		return nil
	}
	if node.Tag == "!!int" && slices.Contains(fileDurations, s.name) {
		text += "ns"
	}
	return v.set(s, text)
}
