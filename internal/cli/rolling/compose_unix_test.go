//go:build unix

package rolling

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/settkv/sett/internal/testing/check"
)

// oneContainer stands in for docker. scripts/compose-smoke.sh tests with the real one.
const oneContainer = `#!/bin/sh
case $1 in
inspect) echo '[{"Id": "1", "Mounts": [{"Name": "v", "Destination": "/data"}],
  "Config": {"Labels": {"com.docker.compose.service": "node1"}}}]' ;;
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
}
