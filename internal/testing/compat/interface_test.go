package compat

import (
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"go.yaml.in/yaml/v3"
)

// names is a set of things that a program can use.
type names map[string]bool

func (n names) add(format string, args ...any) { n[fmt.Sprintf(format, args...)] = true }

// lackedBy returns the names that other does not have, in their order.
func (n names) lackedBy(other names) (missing []string) {
	for name := range n {
		if !other[name] {
			missing = append(missing, name)
		}
	}
	slices.Sort(missing)
	return missing
}

// kept fails if this version lacks a name of a release. It also fails if the release lacks the name known, because
// then the names were not found.
func kept(t *testing.T, old, this names, known string) {
	t.Helper()
	if !old[known] {
		t.Fatalf("%q is not among the %d names of the release", known, len(old))
	}
	if missing := old.lackedBy(this); len(missing) > 0 {
		t.Errorf("this version lacks what the release has:\n%s", strings.Join(missing, "\n"))
	}
	t.Logf("compared %d names", len(old))
}

var (
	// section matches a heading of the help, and the indented lines below it.
	section   = regexp.MustCompile(`(?m)^([A-Z][\w ]*):\n((?:  .*\n)+)`)
	firstWord = regexp.MustCompile(`(?m)^ *(\S+)`)
	listed    = regexp.MustCompile(`(?m)^  (\w\S*)`) // neither a flag nor a continued line
	flagLine  = regexp.MustCompile(`(?m)^  (?:(-\w), |    )(--[\w-]+)`)
	// usage matches the usage lines and the aliases of a command.
	usage = regexp.MustCompile(`(?s)\nUsage:\n.*?\n\n(?:Aliases:\n.*?\n)?`)
)

// commandsIn returns the subcommands that a help lists, in groups or in one list.
func commandsIn(help string) (commands []string) {
	for _, s := range section.FindAllStringSubmatch(help[strings.LastIndex(help, "\nUsage:\n"):], -1) {
		if slices.Contains([]string{"Usage", "Aliases", "Examples", "Flags", "Global Flags"}, s[1]) {
			continue
		}
		for _, m := range listed.FindAllStringSubmatch(s[2], -1) {
			commands = append(commands, m[1])
		}
	}
	return commands
}

func flagsIn(help string) (flags []string) {
	for _, m := range flagLine.FindAllStringSubmatch(help[strings.LastIndex(help, "\nUsage:\n"):], -1) {
		flags = append(flags, strings.Fields(m[1]+" "+m[2])...)
	}
	return flags
}

func TestCommandsAndFlagsAreKept(t *testing.T) { forEachRelease(t, compareCommands) }

func compareCommands(t *testing.T, r release) {
	oldBin, thisBin := pathOf(t, r.binary), pathOf(t, thisVersion.binary)
	old, this := names{}, names{}
	var visit func(path ...string)
	visit = func(path ...string) {
		args := slices.Concat(path[1:], []string{"--help"})
		oldHelp, err := output(command(oldBin, args...))
		must(t, err)
		// For an unknown command, sett fails or prints the help of the command above.
		help, err := output(command(thisBin, args...))
		words := strings.Fields(strings.ReplaceAll(usage.FindString(help), ",", " "))
		exists := err == nil && slices.Contains(words, path[len(path)-1])
		name := strings.Join(path, " ")
		old[name], this[name] = true, exists
		if !exists {
			return
		}
		shown := flagsIn(help)
		for _, flag := range flagsIn(oldHelp) {
			old.add("%s %s", name, flag)
			if !slices.Contains(shown, flag) { // the help doesn't show a deprecated flag
				if _, err := output(command(thisBin, append(args, flag)...)); err != nil && strings.Contains(err.Error(), "unknown") {
					continue
				}
			}
			this.add("%s %s", name, flag)
		}
		for _, sub := range commandsIn(oldHelp) {
			visit(append(slices.Clone(path), sub)...)
		}
	}
	visit("sett")
	kept(t, old, this, "sett node inspect --encryption-key-file")
}

// The name of a setting is its key in YAML, and determines its environment variable.
func TestSettingsAreKept(t *testing.T) { forEachRelease(t, compareSettings) }

func compareSettings(t *testing.T, r release) {
	settings := func(v version) names {
		table, err := output(command(pathOf(t, v.binary), "serve", "--print-config"))
		must(t, err)
		n := names{}
		for _, m := range firstWord.FindAllStringSubmatch(table, -1) {
			n[m[1]] = true
		}
		return n
	}
	kept(t, settings(r.version), settings(thisVersion), "badger.mem_table_size")
}

// A node of each version gets the same requests. This version must have all routes, fields, exit codes and metrics of each
// release.
func TestServerInterfaceIsKept(t *testing.T) { forEachRelease(t, compareServers) }

func compareServers(t *testing.T, r release) {
	start := func(v version) *cluster {
		audit := filepath.Join(t.TempDir(), "audit")
		c, m := startSingle(t, pathOf(t, v.binary), "--backup-target", t.TempDir(), "--audit-log", audit)
		c.putKeys()
		if r.level >= 2 {
			c.useLevel2(m)
		}
		if r.level >= 3 {
			c.useLevel3(m)
		}
		if r.level >= 4 {
			c.useIntegers(m)
			c.useQueue(m, m)
		}
		return c
	}
	old, this := start(r.version), start(thisVersion)
	oldAPI := old.openAPI()
	t.Run("documented API", func(t *testing.T) {
		kept(t, oldAPI.names(), this.openAPI().names(), "get /v1/status responses 200 application/json digest hash")
	})
	t.Run("routes", func(t *testing.T) {
		kept(t, old.routes(oldAPI), this.routes(oldAPI), "DELETE /v1/pins/{id}")
	})
	t.Run("exit codes", func(t *testing.T) {
		kept(t, old.exitCodes(), this.exitCodes(), "sett get absent exits with 3")
	})
	t.Run("metrics", func(t *testing.T) {
		kept(t, old.metrics(), this.metrics(), "sett_phase_seconds histogram")
	})
}

// openAPI is the description that a node serves. The tests of package httpapi compare it with the node's behaviour.
type openAPI struct{ root map[string]any }

func (c *cluster) openAPI() (api openAPI) {
	must(c.t, yaml.Unmarshal(c.request(http.MethodGet, c.Nodes[0].URL+"/openapi.yaml", "").Body, &api.root))
	return api
}

// object returns the members of an object, and follows a reference.
func (api openAPI) object(v any) map[string]any {
	members, _ := v.(map[string]any)
	ref, ok := members["$ref"].(string)
	if !ok {
		return members
	}
	members = api.root
	for _, name := range strings.Split(ref, "/")[1:] {
		members = api.object(members[name])
	}
	return members
}

// names returns every operation, parameter, status, header, media type, field and enumerated value, each with its place.
func (api openAPI) names() names {
	n := names{}
	for path, v := range api.object(api.root["paths"]) {
		item := api.object(v)
		for method, op := range item {
			if api.object(op) != nil {
				api.walk(n, method+" "+path, map[string]any{"parameters": item["parameters"]})
				api.walk(n, method+" "+path, op)
			}
		}
	}
	return n
}

func (api openAPI) walk(n names, place string, v any) {
	n[place] = true
	for key, member := range api.object(v) {
		list, _ := member.([]any)
		switch key {
		case "responses":
			place := place + " responses"
			for status, r := range api.object(member) {
				api.walk(n, place+" "+status, r)
			}
		case "headers", "content", "properties":
			for name, child := range api.object(member) {
				api.walk(n, place+" "+name, child)
			}
		case "requestBody", "schema", "items":
			api.walk(n, place, member)
		case "allOf", "anyOf", "oneOf":
			for _, child := range list {
				api.walk(n, place, child)
			}
		case "parameters":
			for _, p := range list {
				api.walk(n, place+" parameter "+api.object(p)["name"].(string), p)
			}
		case "enum":
			for _, value := range list {
				n.add("%s = %v", place, value)
			}
		}
	}
}

var placeholder = regexp.MustCompile(`\{\w+\}`)

// routes returns the methods that the node allows for each path of api. It asks with a method that no route has.
func (c *cluster) routes(api openAPI) names {
	n := names{}
	for path := range api.object(api.root["paths"]) {
		r := c.request("LINK", c.Nodes[0].URL+placeholder.ReplaceAllString(path, "x"), "")
		for method := range strings.FieldsSeq(strings.ReplaceAll(r.Header.Get("Allow"), ",", " ")) {
			n.add("%s %s", method, path)
		}
	}
	return n
}

func (c *cluster) exitCodes() names {
	n := names{}
	for _, args := range []string{"get data/first", "get absent", "del absent", "get", "put data/first v --if-absent", "incr data/again", "health"} {
		cmd := c.command(strings.Fields(args)...)
		cmd.Run() // the exit code tells the error
		n.add("sett %s exits with %d", args, cmd.ProcessState.ExitCode())
	}
	return n
}

var (
	metricType = regexp.MustCompile(`(?m)^# TYPE (\S+ \S+)$`)
	sample     = regexp.MustCompile(`(?m)^(\w+)\{(.*)\}`)
	label      = regexp.MustCompile(`(\w+)="`)
)

// metrics returns the names of the node's metrics with their types, and with the names of their labels. It leaves out those
// of the Go runtime, which depend on the toolchain.
func (c *cluster) metrics() names {
	text := string(c.request(http.MethodGet, c.Nodes[0].URL+"/metrics", "").Body)
	lines := slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return strings.HasPrefix(strings.TrimPrefix(line, "# TYPE "), "go_") })
	text = strings.Join(lines, "\n")
	n := names{}
	for _, m := range metricType.FindAllStringSubmatch(text, -1) {
		n[m[1]] = true
	}
	for _, m := range sample.FindAllStringSubmatch(text, -1) {
		for _, l := range label.FindAllStringSubmatch(m[2], -1) {
			n.add("%s{%s}", m[1], l[1])
		}
	}
	return n
}

const module = "github.com/settkv/sett"

// apidiff builds the tool once, and returns its path.
var apidiff = sync.OnceValues(func() (string, error) {
	tool, source := filepath.Join(work, "apidiff"), filepath.Join(root, "scripts", "apidiff")
	_, err := output(command("go", "-C", source, "build", "-ldflags", "-s -w", "-o", tool, "golang.org/x/exp/cmd/apidiff"))
	return tool, err
})

// levelChange matches a change of fsm.Level. That is the highest feature level of a version, so it is meant to rise.
var levelChange = regexp.MustCompile(`- \./fsm\.Level: value changed from \d+ to \d+`)

var (
	typeChange      = regexp.MustCompile(`^- \S+: changed from (.+) to (.+)$`)
	internalPackage = regexp.MustCompile(`/internal/[\w/]+\.`)
)

// onlyMoved reports whether a line of apidiff is about a type that has moved to another internal package. No program can
// name such a type.
func onlyMoved(line string) bool {
	m := typeChange.FindStringSubmatch(strings.TrimSpace(line))
	return m != nil && m[1] != m[2] && internalPackage.ReplaceAllString(m[1], ".") == internalPackage.ReplaceAllString(m[2], ".")
}

// A program that compiled with a release must compile with this version. apidiff leaves out internal packages.
func TestGoAPIIsKept(t *testing.T) {
	forEachRelease(t, func(t *testing.T, r release) {
		tool, api := pathOf(t, apidiff), filepath.Join(t.TempDir(), "api")
		write, compare := command(tool, "-m", "-w", api, module), command(tool, "-m", "-incompatible", api, module)
		write.Dir, compare.Dir = pathOf(t, r.source), root
		_, err := output(write)
		must(t, err)
		changes, err := output(compare)
		must(t, err)
		for line := range strings.Lines(levelChange.ReplaceAllString(changes, "")) {
			if strings.TrimSpace(line) != "" && !onlyMoved(line) {
				t.Errorf("the exported API has changed since %s: %s", r.name, line)
			}
		}
	})
}
