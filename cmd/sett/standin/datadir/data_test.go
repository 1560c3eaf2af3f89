//go:build unix

package datadir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/test/check"
)

// topFiles are those of a stand-in of 0.3.0, whose state/ is a link to its badger.path.
var topFiles = []string{"node.json", "cluster.json", "raft/log", "state/CURRENT", "copy-of-c1", "FORCED"}

func dirWithDataAtTheTop(t *testing.T) string {
	root := t.TempDir()
	check.Must(t, os.Mkdir(root+"/raft", 0o700), os.Mkdir(root+"/store", 0o700), os.Symlink("store", root+"/state"))
	for _, name := range append(topFiles, "member_id") {
		check.Must(t, os.WriteFile(filepath.Join(root, name), []byte(name), 0o600))
	}
	return root
}

func wantMovedIn(t *testing.T, root string) {
	t.Helper()
	for _, name := range topFiles {
		got, err := os.ReadFile(filepath.Join(root, dataName, name))
		if string(got) != name || files.Exists(filepath.Join(root, name)) {
			t.Errorf("%s has not moved: %q, %v", name, got, err)
		}
	}
	if Data(root) != filepath.Join(root, dataName) || !files.Exists(root+"/member_id") {
		t.Errorf("the data is in %s, or the file of another program has moved", Data(root))
	}
}

func TestMoveInContinuesAfterEachCrash(t *testing.T) {
	for crashAt, crashed := 1, true; crashed; crashAt++ {
		root, steps := dirWithDataAtTheTop(t), 0
		func() {
			defer func() { crashed = recover() != nil }()
			check.Must(t, (&Dir{root: root, onStep: func() {
				steps++
				if steps == crashAt {
					panic("crash")
				}
			}}).moveIn())
		}()
		if data := Data(root); files.Exists(data+"/node.json") && !files.Exists(data+"/state/CURRENT") {
			t.Errorf("after step %d, a node would open a part of its files", crashAt)
		}
		check.Must(t, MoveIn(root))
		wantMovedIn(t, root)
	}
}

func TestMoveInMixesNoTwoNodes(t *testing.T) {
	root := dirWithDataAtTheTop(t)
	check.Must(t, os.MkdirAll(root+"/member/sett/raft", 0o700))
	if err := MoveIn(root); err == nil || !strings.Contains(err.Error(), "both") || !files.Exists(root+"/node.json") {
		t.Errorf("got %v", err)
	}
	check.Must(t, os.Remove(root+"/member/sett/raft"), MoveIn(root)) // as after the way back to 0.3.0
	wantMovedIn(t, root)
}
