package main

import (
	"os"
	"strings"
	"testing"
)

func TestVersionOfAPlainBuild(t *testing.T) {
	for module, want := range map[string]string{
		"": release(), "(devel)": release(), "v0.0.0-20300301140211-0123456789ab": release() + "-0.20300301140211-0123456789ab", "v7.1.0": "v7.1.0",
	} {
		if got := versionOf(module); got != want {
			t.Errorf("module version %q: %s, want %s", module, got, want)
		}
	}
}

// Helm can't read the version from another file.
func TestChartAndChangelogNameTheRelease(t *testing.T) {
	for path, want := range map[string]string{
		"deploy/helm/sett/Chart.yaml": "\nversion: " + release()[1:] + "\nappVersion: " + release() + "\n", "CHANGELOG.md": "\n## " + release()[1:] + "\n",
	} {
		if text, err := os.ReadFile("../../" + path); !strings.Contains(string(text), want) {
			t.Errorf("%s lacks %q: %v", path, want, err)
		}
	}
}
