// Package etcdflags translates the command line, the variables and the configuration file of etcd into Sett's settings.
package etcdflags

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/kv/input"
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
				p.fail(fmt.Errorf("bad value for %s: %w", name, err))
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
	if err := p.parse(fs, args, known); err != nil {
		return nil, err
	}
	path := v["config-file"]
	if path == "" || v["version"] == "true" {
		return v, nil
	}
	file, err := p.readFile(path, known)
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(v)) {
		switch s := known[name]; {
		case name == "config-file" || v[name] == file[name]:
		case (s.treatment == protecting || s.treatment == refused) && !s.asksNothing(v[name]):
			p.fail(fmt.Errorf("--%s would have no effect, because --config-file replaces all flags and variables: "+
				"move it into %s", name, path))
		default:
			p.note("--%s is ignored: --config-file replaces all flags and variables", name)
		}
	}
	return file, nil
}

// parse parses all of args, and records their mistakes. It returns an error if they ask for help or another command.
func (p *Plan) parse(fs *flag.FlagSet, args []string, known map[string]spec) error {
	for {
		err := fs.Parse(args)
		if err == nil && fs.NArg() == 0 {
			return nil
		}
		mistake := explain(fs, err, known)
		if errors.Is(mistake, flag.ErrHelp) || err == nil && commands[fs.Arg(0)] != "" {
			return mistake
		}
		p.fail(mistake)
		args = args[max(1, len(args)-fs.NArg()):]
		for len(args) > 0 && !strings.HasPrefix(args[0], "-") { // the stray word, or the value of an unknown flag
			args = args[1:]
		}
	}
}

// commands has the commands of etcd that Sett lacks, and what to do instead.
var commands = map[string]string{
	"gateway":    "give the clients the URLs of all members, or use a TCP load balancer or etcd's own gateway in front of them",
	"grpc-proxy": "run etcd's own grpc-proxy in front of Sett, or add a read replica (SETT_NONVOTER=true) to take reads and watches",
}

// explain returns the error for arguments that fs has not parsed to their end. err is the error of Parse.
func explain(fs *flag.FlagSet, err error, known map[string]spec) error {
	if err == nil {
		switch word := fs.Arg(0); {
		case commands[word] != "":
			return fmt.Errorf("Sett has no `etcd %s`: %s", word, commands[word]) //nolint:staticcheck // a name
		case word == "help":
			return flag.ErrHelp
		case known[word].row != nil:
			return fmt.Errorf("%q is not a flag; did you mean --%[1]s?", word)
		}
		return fmt.Errorf("%q is not a flag; a boolean takes its value after =, as in --client-cert-auth=true",
			network.WithoutLogin(fs.Arg(0)))
	}
	typed, unknown := strings.CutPrefix(err.Error(), "flag provided but not defined: -") // the error has no type
	if !unknown {
		return err
	}
	if s, ok := nearest(typed, known); ok {
		return fmt.Errorf("unknown flag --%s; did you mean --%s?", typed, s.name)
	}
	return fmt.Errorf("unknown flag --%s: etcd 3.4 to 3.7 have none of that name; SETT_ variables set Sett's own settings", typed)
}
