package main

import (
	"cmp"
	_ "embed"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"
)

func (a *app) versionCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version of this binary",
		Args:  cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			return a.printf("sett %s %s %s/%s\n", buildVersion(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
		},
	}
}

// buildVersion returns the version that the linker has set, or else one from the build information.
func buildVersion() string {
	if version != "" {
		return version
	}
	info, _ := debug.ReadBuildInfo()
	return versionOf(cmp.Or(info, new(debug.BuildInfo)).Main.Version)
}

//go:embed VERSION
var releaseFile string

// release returns the version that this source is, or will be.
func release() string { return "v" + strings.TrimSpace(releaseFile) }

// versionOf returns the version of a build to which Go has given that module version.
func versionOf(module string) string {
	if commit, ok := strings.CutPrefix(module, "v0.0.0-"); ok { // the history has no tag
		return release() + "-0." + commit
	}
	if strings.HasPrefix(module, "v") {
		return module
	}
	return release()
}
