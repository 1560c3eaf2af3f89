package etcdflags

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/settkv/sett/config/yamlfile"
	"github.com/settkv/sett/kv/input"
)

// Invocation has the arguments, without the program's name, and the variables with which a supervisor starts etcd.
type Invocation struct{ Args, Environ []string }

func (in *Invocation) setenv(name, value string) {
	replaced := func(variable string) bool { return strings.HasPrefix(variable, name+"=") }
	in.Environ = append(slices.DeleteFunc(slices.Clone(in.Environ), replaced), name+"="+value)
}

// assignment matches a line of an environment file. It leaves out the forms that systemd and a shell read differently.
var assignment = regexp.MustCompile(`^(?:export\s+)?(\w+)\s*=\s*(?:"([^"$\\]*)"|'([^']*)'|((?:[^"'$\\#]|\S#)*))$`)

// ReadEnvFile adds the variables in an environment file. As in Debian's unit, DAEMON_ARGS has arguments.
func (in *Invocation) ReadEnvFile(file string) error {
	text, err := input.ReadText(file)
	if err != nil {
		return err
	}
	lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text)), "\n")
	for i := 0; i < len(lines); i++ {
		line, number := strings.TrimSpace(lines[i]), i+1
		if line == "" || line[0] == '#' || line[0] == ';' {
			continue
		}
		for ; strings.HasSuffix(line, `\`) && i+1 < len(lines); i++ {
			line = strings.TrimSpace(line[:len(line)-1] + lines[i+1])
		}
		m := assignment.FindStringSubmatch(line)
		if m == nil {
			return fmt.Errorf(`%s:%d: want NAME=VALUE or NAME="VALUE", without $, \ or a comment after it`, file, number)
		}
		if value := m[2] + m[3] + m[4]; m[1] == "DAEMON_ARGS" {
			in.Args = append(strings.Fields(value), in.Args...)
		} else {
			in.setenv(m[1], value)
		}
	}
	return nil
}

// ReadManifest adds the arguments and variables of the container that runs etcd in a pod, as kubeadm writes it.
// Arguments that the invocation has already come last, and so override those of the pod.
func (in *Invocation) ReadManifest(file string) error {
	const want = "want the manifest of a pod with a container whose command is etcd"
	text, err := input.ReadText(file)
	if err != nil {
		return err
	}
	root, err := yamlfile.Document(file, text, want)
	if err != nil {
		return err
	}
	var pod struct {
		Spec struct{ Containers []container }
	}
	if root != nil {
		if err := root.Decode(&pod); err != nil {
			return fmt.Errorf("%s: %s: %s", file, want, strings.Join(strings.Fields(err.Error()), " "))
		}
	}
	for _, c := range pod.Spec.Containers {
		if len(c.Command) == 0 || path.Base(c.Command[0]) != "etcd" {
			continue
		}
		if c.refers() {
			return fmt.Errorf("%s has values that only Kubernetes can resolve: give etcd's flags as arguments", file)
		}
		for _, v := range c.Env {
			in.setenv(v.Name, v.Value)
		}
		in.Args = slices.Concat(c.Command[1:], c.Args, in.Args)
		return nil
	}
	return fmt.Errorf("%s: %s", file, want)
}

type container struct {
	Command, Args []string
	EnvFrom       []struct{} `yaml:"envFrom"`
	Env           []struct {
		Name, Value string
		ValueFrom   *struct{} `yaml:"valueFrom"`
	}
}

// refers reports whether a flag of etcd may come from another object or from a variable.
func (c container) refers() bool {
	texts := slices.Concat(c.Command, c.Args)
	for _, v := range c.Env {
		if v.ValueFrom != nil && strings.HasPrefix(v.Name, "ETCD_") {
			return true
		}
		texts = append(texts, v.Value)
	}
	return len(c.EnvFrom) > 0 || strings.Contains(strings.Join(texts, " "), "$(")
}
