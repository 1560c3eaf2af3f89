package importrules

import (
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

// layers lists the packages from the bottom to the top. The product's files import only from their own layer and from
// lower ones. A directory stands for the packages below it too, unless they are listed themselves.
var layers = []struct{ name, dirs string }{
	{"base", "kv wire internal/base"},
	{"storage", "engine raftstore snapshot internal/storage"},
	{"state", "fsm internal/state"},
	{"formats", "backup internal/transfer/format internal/transfer/scratch internal/transfer/sett/archive " +
		"internal/transfer/badger/badgerdir internal/transfer/badger/badgerfile internal/transfer/json/dump " +
		"internal/transfer/merge/compare " +
		"internal/transfer/etcd/etcdauth internal/transfer/etcd/etcdfile internal/transfer/etcd/etcdimport"},
	{"replication", "peer consensus cluster replica internal/state/maintenance"},
	{"plan", "internal/transfer"},
	{"front", "httpapi internal/front internal/standby"},
	{"node", "node config"},
	{"client", "client internal/transfer/source internal/transfer/remote internal/transfer/merge " +
		"internal/transfer/sett internal/transfer/badger internal/transfer/json"},
	{"commands", "internal/cli"},
	{"stand-in", "internal/standin"},
	{"programs", "cmd examples"},
	{"tests", "internal/testing scripts"},
}

// layerOf returns the index of a package's layer, or -1.
func layerOf(pkg string) int {
	for dir := pkg; dir != "."; dir = path.Dir(dir) {
		for i, l := range layers {
			if slices.Contains(strings.Fields(l.dirs), dir) {
				return i
			}
		}
	}
	return -1
}

// upward returns a message for each row of a table like ours that lets a package import from a higher layer.
func upward(edges map[string][]string) (bad []string) {
	for pkg, imports := range edges {
		from := layerOf(pkg)
		if from < 0 && pkg != everywhere {
			bad = append(bad, pkg+" is in no layer")
			continue
		}
		for _, imp := range imports {
			if to := layerOf(imp); to > max(from, 0) {
				bad = append(bad, fmt.Sprintf("%s imports %s of the higher layer %s", pkg, imp, layers[to].name))
			}
		}
	}
	return bad
}

func TestImportsPointToLowerLayers(t *testing.T) {
	for _, complaint := range upward(ours) {
		t.Error(complaint)
	}
	for pkg, imp := range map[string]string{
		"internal/transfer": "client", "internal/transfer/etcd/etcdimport": "internal/standby/etcdsource",
		"node": "internal/transfer/source", "cmd/sett": "internal/testing/procs", everywhere: "engine", "utils": "kv",
	} {
		if got := upward(map[string][]string{pkg: {imp}}); len(got) != 1 {
			t.Errorf("a row that lets %s import %s gives %q", pkg, imp, got)
		}
	}
}

// The tree in the manual has a line for each package. A line begins with two spaces for each level.
func TestArchitectureShowsEveryPackage(t *testing.T) {
	page, err := os.ReadFile("../../../docs/develop/architecture.md")
	if err != nil {
		t.Fatal(err)
	}
	_, tree, _ := strings.Cut(string(page), "```text\ncmd/sett")
	tree, _, _ = strings.Cut("cmd/sett"+tree, "```")
	shown := map[string]bool{}
	var dirs []string
	for line := range strings.Lines(tree) {
		name := strings.Fields(line)[0]
		dirs = append(dirs[:strings.Index(line, name)/2], name)
		pkg := path.Join(dirs...)
		shown[pkg] = true
		if _, exists := ours[pkg]; !exists && !strings.HasSuffix(name, "/") {
			t.Errorf("the tree shows %s, which is no package", pkg)
		}
	}
	for pkg := range ours {
		if l := layerOf(pkg); l >= 0 && l < layerOf("cmd") && !shown[pkg] {
			t.Errorf("the tree lacks %s", pkg)
		}
	}
}
