package importrules

import (
	"slices"
	"strings"
	"testing"
)

// Invariant (pure apply): the result of a command depends on the state and the log only.
func TestStateMachineHasNoRandomnessAndNoIO(t *testing.T) {
	g := readProduct(t)
	for _, pkg := range []string{
		"fsm", "internal/codec", "fsm/command", "fsm/mvcc", "fsm/integrity", "fsm/expiry", "fsm/cost", "fsm/results",
	} {
		if len(g[pkg]) == 0 {
			t.Errorf("there is no package %s", pkg)
		}
		for _, imp := range []string{"math/rand", "math/rand/v2", "crypto/rand", "os", "net", "net/http"} {
			if slices.Contains(g[pkg], imp) {
				t.Errorf("%s imports %s", pkg, imp)
			}
		}
	}
}

// Users' programs link all libraries that the client reaches.
func TestClientLinksFewLibraries(t *testing.T) {
	allowed := []string{
		"github.com/cenkalti/backoff", "github.com/go-json-experiment/json", "golang.org/x/text",
		"google.golang.org/protobuf",
	}
	g := readProduct(t)
	reached := []string{"client"}
	for i := 0; i < len(reached); i++ {
		for _, imp := range g[reached[i]] {
			pkg, ours := strings.CutPrefix(imp, module)
			host, _, _ := strings.Cut(imp, "/")
			isAllowed := slices.ContainsFunc(allowed, func(lib string) bool { return strings.HasPrefix(imp, lib) })
			switch {
			case ours && !slices.Contains(reached, pkg):
				reached = append(reached, pkg)
			case !ours && strings.Contains(host, ".") && !isAllowed:
				t.Errorf("the client reaches %s through %s", imp, reached[i])
			}
		}
	}
}
