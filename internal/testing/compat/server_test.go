package compat

import (
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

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
