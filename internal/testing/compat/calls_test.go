package compat

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"go.yaml.in/yaml/v3"
)

const differencesFile = "testdata/differences.txt"

var (
	against    = flag.String("against", "", "compare the calls with this commit instead of the last release")
	printFacts = flag.Bool("facts", false, "print the result of each call of this version")
)

// notCalled has the reason for each route and command that no script calls with success.
var notCalled = map[string]string{
	"sett dev":        "it needs adjacent free ports, and prints only logs",
	"sett etcd":       "TestUpgradeAfterATakeoverByTwoVersions runs it in both versions",
	"sett handback":   "it needs a stand-in; both versions open its result in that test",
	"sett scale up":   "it needs the DNS names of a StatefulSet",
	"sett scale down": "it needs the members of a StatefulSet",

	"sett lease keep-alive":         "only a signal ends it with success; its failure is compared",
	"sett queue work":               "only a signal ends it with success",
	"sett precheck":                 "it succeeds only beside a directory of etcd; its report without one is compared",
	"sett snapshot rolling-restore": "it needs three voters, whose elections differ from run to run",
	"GET /v1/standby/source/data":   "only standbys call it; in TestRollingUpgrade each version follows the other",
	"POST /v1/standby/source/fence": "only standbys call it; in TestRollingUpgrade each version fences the other",
}

// The last release and this version run the scripts in testdata/calls, each with its own nodes and its own command.
// Each difference in their results needs an entry with its reason.
func TestCallsBehaveAsInTheLastRelease(t *testing.T) {
	needCompat(t) // not in parallel, because the calls keep their default timeouts
	old := lastRelease.version
	if *against != "" {
		old = fromHistory(*against)
	}
	expected, err := parseDifferences(readText(t, differencesFile))
	must(t, err)
	scripts, err := filepath.Glob("testdata/calls/*.txt")
	must(t, err)
	api := describedAPI(t, old)
	var all []result
	unexplained := map[string][]string{} // the calls, by their changes
	played := 0
	for _, path := range scripts {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".txt"), func(t *testing.T) {
			before, after := playBoth(t, old, api, readText(t, path))
			for i, r := range after {
				if *printFacts {
					t.Logf("%s\n%s", r.call, strings.Join(r.facts, "\n"))
				}
				changes := strings.Join(expected.unexplained(r.call, changedFacts(before[i].facts, r.facts)), "\n")
				unexplained[changes] = append(unexplained[changes], r.call)
			}
			all = append(all, after...)
			played++
		})
	}
	t.Logf("compared %d calls", len(all))
	delete(unexplained, "")
	for _, changes := range slices.Sorted(maps.Keys(unexplained)) {
		t.Errorf("restore the behaviour of %s, or add this to %s:\nwhy:\ncall: %s\n%s",
			old.name, differencesFile, strings.Join(unexplained[changes], "\ncall: "), changes)
	}
	if played < len(scripts) {
		return
	}
	for _, line := range expected.stale() {
		t.Errorf("remove this line from %s, because it explains no difference: %s", differencesFile, line)
	}
	checkAllAreCalled(t, all)
}

// playBoth runs a script with an old version and with this one, at the same time.
func playBoth(t *testing.T, old version, api openAPI, script string) (before, after []result) {
	var wg sync.WaitGroup
	wg.Go(func() { t.Run("old", func(t *testing.T) { before = play(t, old, api, script) }) })
	t.Run("new", func(t *testing.T) { after = play(t, thisVersion, api, script) })
	wg.Wait()
	if before == nil || after == nil {
		t.Fatal("a version has not finished the script")
	}
	return before, after
}

// checkAllAreCalled fails unless each route and command of this version has either a successful call or a reason.
func checkAllAreCalled(t *testing.T, results []result) {
	api, called := describedAPI(t, thisVersion), names{}
	var lines strings.Builder
	for _, r := range results {
		m := requestLine.FindStringSubmatch(r.call)
		if r.ok && m != nil {
			path, _, _ := strings.Cut(m[2][strings.Index(m[2], "/"):], "?")
			called.add("%s %s", m[1], api.routeOf(path))
		} else if r.ok {
			fmt.Fprintln(&lines, r.call, "")
		}
	}
	missing := names{}
	for path, item := range api.object(api.root["paths"]) {
		for method, operation := range api.object(item) {
			name := strings.ToUpper(method) + " " + path
			missing[name] = api.object(operation) != nil && !called[name]
		}
	}
	// A test of cmd/sett keeps this page complete.
	for _, m := range commandHeading.FindAllStringSubmatch(readText(t, root+"/docs/reference/cli.md"), -1) {
		missing[m[1]] = !strings.Contains(lines.String(), m[1]+" ")
	}
	for name := range missing {
		if missing[name] && notCalled[name] == "" {
			t.Errorf("no call of %s succeeds: add one to testdata/calls, or a reason to notCalled", name)
		}
	}
	for name := range notCalled {
		if !missing[name] {
			t.Errorf("%s is called, or does not exist: remove it from notCalled", name)
		}
	}
}

var commandHeading = regexp.MustCompile(`(?m)^#+ (sett .*)$`)

func describedAPI(t *testing.T, v version) (api openAPI) {
	must(t, yaml.Unmarshal([]byte(readText(t, pathOf(t, v.source)+"/httpapi/openapi.yaml")), &api.root))
	return api
}

func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}
