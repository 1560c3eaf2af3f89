package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestManPagesHoldTheHelp(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "man1")
	mustRun(t, "", nil, "man "+dir)
	for name, parts := range map[string][]string{
		"sett.1":               {".TP\n\\fBsett\\-put\\fR(1)\n", ".nf\n  sett dev ", "Exit codes"},
		"sett-serve.1":         {".TP\n\\fB\\-\\-data\\-dir "},
		"sett-node-inspect.1":  {`\fB\-\-encryption\-key\-file string\fR`, ".SH SEE ALSO\n\\fBsett\\-node\\fR(1)"},
		"sett-snapshot-save.1": {"sett\\-snapshot\\-save \\- ", `\fBsett snapshot save\fR FILE`},
	} {
		page, err := os.ReadFile(filepath.Join(dir, name))
		must(t, err)
		for _, part := range parts {
			if !strings.Contains(string(page), part) {
				t.Errorf("%s lacks %q:\n%s", name, part, page)
			}
		}
	}
}
