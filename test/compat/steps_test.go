package compat

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// upgradeSteps is the section "Before you upgrade" of one version in the changelog.
type upgradeSteps struct{ version, text string }

func readUpgradeSteps(t *testing.T) upgradeSteps {
	t.Helper()
	version, err := os.ReadFile(filepath.Join(root, "cmd", "sett", "VERSION"))
	must(t, err)
	changelog, err := os.ReadFile(filepath.Join(root, "CHANGELOG.md"))
	must(t, err)
	return upgradeStepsOf(string(changelog), strings.TrimSpace(string(version)))
}

func upgradeStepsOf(changelog, version string) upgradeSteps {
	_, text, _ := strings.Cut(changelog, "\n## "+version+"\n")
	text, _, _ = strings.Cut(text, "\n## ")
	_, text, _ = strings.Cut(text, "\n### Before you upgrade\n")
	text, _, _ = strings.Cut(text, "\n### ")
	return upgradeSteps{version, strings.Join(strings.Fields(text), " ")}
}

func (s upgradeSteps) mention(words string) bool {
	return words != "" && strings.Contains(s.text, words)
}

func (s upgradeSteps) String() string {
	return `"Before you upgrade" of ` + s.version + " in CHANGELOG.md"
}

func TestOnlyTheStepsOfOneVersionCount(t *testing.T) {
	const changelog = `# Changelog

## 0.5.0

## 0.4.0

### Before you upgrade

- Give the
  flag.

### Fixes

- A fix.

## 0.3.0

### Before you upgrade

- An older step.
`
	for version, want := range map[string]string{"0.6.0": "", "0.5.0": "", "0.4.0": "- Give the flag."} {
		if got := upgradeStepsOf(changelog, version).text; got != want {
			t.Errorf("the steps of %s are %q, want %q", version, got, want)
		}
	}
}
