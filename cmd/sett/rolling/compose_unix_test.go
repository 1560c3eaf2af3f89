//go:build unix

package rolling

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/settkv/sett/test/check"
)

// oneContainer stands in for docker. scripts/compose-smoke.sh tests with the real one.
const oneContainer = `#!/bin/sh
case $1 in
inspect) echo '[{"Id": "1", "Mounts": [{"Name": "v", "Destination": "/data"}],
  "Image": "old", "State": {"Running": true}, "HostConfig": {"PortBindings": {"8080/tcp": [{"HostPort": "1"}]}},
  "Config": {"Image": "sett:dev", "Env": ["SETT_DEFAULT_DATA_DIR=/data/sett"],
  "Labels": {"com.docker.compose.service": "node1"}}}]' ;;
image) echo new ;;
compose) [ "$2" != config ] || [ -z "$BROKEN" ] || { echo "$BROKEN" >&2; exit 1; }; echo 1 ;;
cp) echo '{"server_id": "ours"}' ;;
*) echo 1 ;;
esac
`

func TestComposeRejectsAnotherClusterWithTheSameNames(t *testing.T) {
	dir := t.TempDir()
	check.Must(t, os.WriteFile(filepath.Join(dir, "docker"), []byte(oneContainer), 0o700))
	t.Setenv("PATH", dir)
	c, err := OpenCompose(t.Context(), "", nil)
	check.Must(t, err)
	check.Must(t, c.Check(t.Context(), "", []Server{{ID: "node1", ServerID: "ours"}}))
	wantError(t, c.Check(t.Context(), "", []Server{{ID: "node1", ServerID: "theirs"}}), "is not the node1")
	wantError(t, c.Check(t.Context(), "", []Server{{ID: "node2", ServerID: "ours"}}), "no service node2")
	if c.Lacks(t.Context(), []string{"another", "ours"}) || !c.Lacks(t.Context(), []string{"theirs"}) {
		t.Error("the project is not told from another cluster")
	}
	if name := c.Retagged(t.Context()); name != "sett:dev" {
		t.Errorf("the changed image is %q", name)
	}
}

func TestComposeNeedsItsFilesBeforeAnyChange(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "tls.yml")
	labels := `"Labels": {"com.docker.compose.project.config_files": "` + file + `", `
	check.Must(t, os.WriteFile(dir+"/docker", []byte(strings.Replace(oneContainer, `"Labels": {`, labels, 1)), 0o700))
	t.Setenv("PATH", dir)
	try := func(environ ...string) error {
		c, err := OpenCompose(t.Context(), "", environ)
		check.Must(t, err)
		return c.Check(t.Context(), "", []Server{{ID: "node1", ServerID: "ours"}})
	}
	wantError(t, try(), "a file is gone")
	check.Must(t, try("COMPOSE_FILE=moved.yml"), os.WriteFile(file, nil, 0o600), try())
	wantError(t, try("BROKEN=bad indentation"), "bad indentation")
}

func TestNewContainerGetsTheImageOfItsOwn(t *testing.T) {
	c := Compose{containers: map[string]container{}}
	for service, running := range map[string]bool{"node1": true, "node2": true, "node4": false} {
		var one container
		check.Must(t, json.Unmarshal(fmt.Appendf(nil, `{"State": {"Running": %t},
			"HostConfig": {"PortBindings": {"8080/tcp": [{"HostPort": "1"}]}},
			"Config": {"Image": %q, "Env": ["SETT_DEFAULT_DATA_DIR=/data/sett"],
			"Labels": {"com.docker.compose.service": %[2]q}}}`, running, service), &one))
		c.containers[service] = one
	}
	for service, want := range map[string]string{"node1": "node1", "node3": "node2"} {
		last := ""
		for _, v := range c.variables(service) {
			if image, ok := strings.CutPrefix(v, "SETT_IMAGE="); ok {
				last = image
			}
		}
		if last != want {
			t.Errorf("%s gets the image of %s, want that of %s", service, last, want)
		}
	}
}
