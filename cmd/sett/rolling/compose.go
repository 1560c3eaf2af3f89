package rolling

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/settkv/sett/kv/input"
)

const (
	composeLabel = "com.docker.compose."
	apiPort      = "8080/tcp"
)

// Compose is the project of Docker Compose in the current directory. Each node is a service of its name, with a volume
// at /data.
type Compose struct {
	program    []string
	environ    []string
	project    string
	containers map[string]container // by service
}

// container has the fields of docker inspect that Compose needs.
type container struct {
	ID     string
	Image  string // its id
	State  struct{ Running bool }
	Config struct {
		Image  string
		Env    []string
		Labels map[string]string
	}
	Mounts     []struct{ Name, Destination string }
	HostConfig struct {
		PortBindings map[string][]struct{ HostIP, HostPort string }
	}
}

func (c container) label(name string) string { return c.Config.Labels[composeLabel+name] }

// port returns the published port of the HTTP API, or "".
func (c container) port() string {
	if bound := c.HostConfig.PortBindings[apiPort]; len(bound) > 0 && c.getenv("SETT_DEFAULT_DATA_DIR") != "" {
		return bound[0].HostPort
	}
	return ""
}

func (c container) getenv(name string) string { return input.Variable(c.Config.Env, name) }

// volume returns the name of the volume at /data, or "".
func (c container) volume() string {
	for _, m := range c.Mounts {
		if m.Destination == "/data" {
			return m.Name
		}
	}
	return ""
}

// files returns the files from which the container was made, as a value of COMPOSE_FILE, or "" if one is gone.
func (c container) files() string {
	names := strings.Split(c.label("project.config_files"), ",")
	for i, name := range names {
		if !filepath.IsAbs(name) {
			names[i] = filepath.Join(c.label("project.working_dir"), name)
		}
		if name == "" || input.Stat(names[i]) == nil {
			return ""
		}
	}
	return strings.Join(names, string(os.PathListSeparator))
}

// OpenCompose finds the containers of the project. program is the command line of Compose, or "" for the installed one.
func OpenCompose(ctx context.Context, program string, environ []string) (*Compose, error) {
	c := &Compose{program: strings.Fields(program), environ: environ}
	if len(c.program) == 0 {
		c.program = []string{"docker", "compose"}
		if _, err := c.read(ctx, c.compose("version")...); err != nil {
			c.program = []string{"docker-compose"}
		}
	}
	if err := c.inspect(ctx, c.compose("ps", "-q")...); err != nil {
		return nil, err
	}
	return c, c.refresh(ctx)
}

func (c *Compose) compose(args ...string) []string { return slices.Concat(c.program, args) }

// read returns the output of a program that changes nothing.
func (c *Compose) read(ctx context.Context, args ...string) ([]byte, error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Env, cmd.Stderr = c.environ, &stderr
	out, err := cmd.Output()
	return out, describe(err, args, &stderr)
}

func describe(err error, args []string, stderr *bytes.Buffer) error {
	if _, ran := errors.AsType[*exec.ExitError](err); ran {
		return fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, strings.Join(strings.Fields(stderr.String()), " "))
	}
	return err
}

// refresh reads all containers of the project, also those that are stopped or belong to a profile.
func (c *Compose) refresh(ctx context.Context) error {
	return c.inspect(ctx, "docker", "ps", "-aq", "--filter", "label="+composeLabel+"project="+c.project,
		"--filter", "label="+composeLabel+"oneoff=False")
}

// inspect reads the containers whose ids a program prints.
func (c *Compose) inspect(ctx context.Context, list ...string) error {
	out, err := c.read(ctx, list...)
	if err != nil {
		return err
	}
	ids := strings.Fields(string(out))
	if len(ids) == 0 {
		return errors.New("the Compose project of this directory has no containers; start it, or set COMPOSE_PROJECT_NAME")
	}
	out, err = c.read(ctx, append([]string{"docker", "inspect"}, ids...)...)
	if err != nil {
		return err
	}
	var found []container
	if err := json.Unmarshal(out, &found); err != nil {
		return fmt.Errorf("read the output of docker inspect: %w", err)
	}
	c.containers = map[string]container{}
	for _, one := range found {
		c.containers[one.label("service")], c.project = one, one.label("project")
	}
	return nil
}

// nodes returns the containers that publish the HTTP API, ordered by service.
func (c *Compose) nodes() (list []container) {
	for _, service := range slices.Sorted(maps.Keys(c.containers)) {
		if one := c.containers[service]; one.port() != "" {
			list = append(list, one)
		}
	}
	return list
}

// Endpoints returns the published endpoints of the nodes, on loopback.
func (c *Compose) Endpoints() (list []string) {
	for _, one := range c.nodes() {
		u := url.URL{Scheme: "http", Host: net.JoinHostPort("127.0.0.1", one.port())}
		if secure, _ := input.Bool(one.getenv("SETT_SECURE")); secure || one.getenv("SETT_TLS_CERT") != "" {
			u.Scheme = "https"
		}
		list = append(list, u.String())
	}
	return list
}

// holds reports whether the node's container, which may be stopped, has the data of the server.
func (c *Compose) holds(ctx context.Context, s Server) (bool, error) {
	one := c.containers[s.ID]
	if one.volume() == "" {
		return false, fmt.Errorf("the Compose project %s has no service %s with a volume at /data; use --replace",
			c.project, s.ID)
	}
	return c.hasIdentity(ctx, one, s.ServerID)
}

// hasIdentity reports whether the data directory in a container is that of one of the servers.
func (c *Compose) hasIdentity(ctx context.Context, one container, serverIDs ...string) (bool, error) {
	identity := path.Join(cmp.Or(one.getenv("SETT_DATA_DIR"), "/data/sett"), "node.json")
	archive, err := c.read(ctx, "docker", "cp", one.ID+":"+identity, "-")
	return slices.ContainsFunc(serverIDs, func(id string) bool { return bytes.Contains(archive, []byte(`"`+id+`"`)) }), err
}

// Lacks reports whether the project has nodes, and none of them is one of the servers. Its services may have any names.
func (c *Compose) Lacks(ctx context.Context, serverIDs []string) (lacks bool) {
	for _, one := range c.containers {
		found, err := c.hasIdentity(ctx, one, serverIDs...) // it fails for a service that is no node
		if found {
			return false
		}
		lacks = lacks || err == nil
	}
	return lacks
}

// Retagged returns the name of a node's image if that name now belongs to another image, or else "".
func (c *Compose) Retagged(ctx context.Context) string {
	for _, one := range c.nodes() {
		if !one.State.Running {
			continue
		}
		id, err := c.read(ctx, "docker", "image", "inspect", "--format", "{{.Id}}", one.Config.Image)
		if err == nil && strings.TrimSpace(string(id)) != one.Image {
			return one.Config.Image
		}
	}
	return ""
}

// Check implements Replacer.
func (c *Compose) Check(ctx context.Context, _ string, servers []Server) error {
	if err := c.refresh(ctx); err != nil {
		return err
	}
	for _, s := range servers {
		if ok, err := c.holds(ctx, s); !ok {
			return cmp.Or(err, fmt.Errorf("%s of the Compose project %s is not the %[1]s of the cluster at --endpoints",
				s.ID, c.project))
		}
		if err := c.checkFiles(ctx, s.ID); err != nil {
			return err
		}
	}
	return nil
}

// checkFiles returns an error unless Compose would make a service anew from all the files of its container.
func (c *Compose) checkFiles(ctx context.Context, service string) error {
	names := c.containers[service].label("project.config_files")
	chosen := slices.ContainsFunc(c.environ, func(v string) bool { return strings.HasPrefix(v, "COMPOSE_FILE=") })
	if names != "" && c.containers[service].files() == "" && !chosen {
		return fmt.Errorf("%s was made from %s, and a file is gone; put it back, or set COMPOSE_FILE", service, names)
	}
	asReplace := *c
	asReplace.environ = c.environOf(service)
	_, err := asReplace.read(ctx, c.compose("config", "-q")...)
	return err
}

// variables returns the variables of docker-compose.yml as the containers were made with them, for a shell that lacks
// them. Otherwise a new container could get another version, or a port that is taken. The last value of a variable
// counts. So the service's own container comes last, and before it the running ones, in case it is gone.
func (c *Compose) variables(service string) (list []string) {
	rank := func(one container) int {
		switch {
		case one.label("service") == service:
			return 2
		case one.State.Running:
			return 1
		}
		return 0
	}
	nodes := c.nodes()
	slices.SortStableFunc(nodes, func(a, b container) int { return rank(a) - rank(b) })
	for _, one := range nodes {
		list = append(list, "SETT_IMAGE="+one.Config.Image, "PUBLISH_ON="+one.HostConfig.PortBindings[apiPort][0].HostIP,
			strings.ToUpper(one.label("service"))+"_PORT="+one.port())
	}
	return list
}

// environOf returns the environment that makes a service from the files of its container, or else as another node.
func (c *Compose) environOf(service string) []string {
	environ := append(c.variables(service), c.environ...)
	for _, one := range append([]container{c.containers[service]}, c.nodes()...) {
		if files := one.files(); files != "" {
			return append(environ, "COMPOSE_FILE="+files)
		}
	}
	return environ
}

// Replace implements Replacer.
func (c *Compose) Replace(ctx context.Context, lock *Lock, s Server) error {
	environ := c.environOf(s.ID)
	change := func(args ...string) error {
		var stderr bytes.Buffer
		cmd := lock.command(args)
		cmd.Env, cmd.Stderr = environ, &stderr
		return describe(run(ctx, cmd), args, &stderr)
	}
	// With --no-deps, Compose v2 would take the container for outdated, and its next up would restart all nodes at once.
	up := func(mode string) error {
		return change(c.compose("up", mode, "--no-build", "--no-recreate", s.ID)...)
	}
	if c.containers[s.ID].ID == "" { // an interrupted run has removed it, and perhaps not its volume
		if err := cmp.Or(up("--no-start"), c.refresh(ctx)); err != nil {
			return err
		}
	}
	// A new volume has no identity to read. After any other error the old server starts, and never counts as back.
	if old, _ := c.holds(ctx, s); old {
		one := c.containers[s.ID]
		for _, args := range [][]string{{"stop", one.ID}, {"rm", one.ID}, {"volume", "rm", one.volume()}} {
			if err := change(append([]string{"docker"}, args...)...); err != nil {
				return err
			}
		}
	}
	return up("-d")
}
