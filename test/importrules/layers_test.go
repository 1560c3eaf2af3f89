package importrules

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// folders lists the top folders. A package imports only from its own folder and from later ones.
var folders = []string{
	"test", "examples",
	"cmd", "node", "config", "httpapi", "cluster", "fsm", "snapshot", "raftstore",
	"client", "backup", "wire", "internal", "kv",
}

// depth returns the index of a package's folder, or -1.
func depth(pkg string) int {
	top, _, _ := strings.Cut(pkg, "/")
	return slices.Index(folders, top)
}

// upward returns a message for each package in an unknown folder, and for each import from a higher folder.
func upward(g graph) (bad []string) {
	for pkg, imports := range g {
		if depth(pkg) < 0 {
			bad = append(bad, pkg+" is in no known folder")
			continue
		}
		for _, imp := range imports {
			if imp, ours := strings.CutPrefix(imp, module); ours && depth(imp) < depth(pkg) {
				bad = append(bad, fmt.Sprintf("%s imports %s, which is in a higher folder", pkg, imp))
			}
		}
	}
	return bad
}

func TestImportsPointToLowerFolders(t *testing.T) {
	for _, complaint := range upward(readProduct(t)) {
		t.Error(complaint)
	}
	for pkg, imp := range map[string]string{
		"internal/files": "wire", "snapshot/restore/etcd": "cluster/standby/etcdsource", "client": "raftstore",
		"cmd/sett": "test/procs", "utils": "kv",
	} {
		if got := upward(graph{pkg: {module + imp}}); len(got) != 1 {
			t.Errorf("an import of %s by %s gives %q", imp, pkg, got)
		}
	}
}
