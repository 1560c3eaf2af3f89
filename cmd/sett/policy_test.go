package main

import (
	"strings"
	"testing"

	"github.com/settkv/sett/kv"
)

func TestOnlyTablesExplainThePermissionAuth(t *testing.T) {
	t.Parallel()
	for output, want := range map[string]string{
		outputTable: "auth (all permissions, on all keys)\n",
		outputRaw:   "root\tthe cluster\tauth\n",
	} {
		var out strings.Builder
		p := printer{app: &app{out: &out}, output: output}
		must(t, p.printPolicies([]kv.Policy{kv.RootPolicy()}))
		if !strings.HasSuffix(out.String(), want) {
			t.Errorf("%s: %q, want %q", output, &out, want)
		}
	}
}
