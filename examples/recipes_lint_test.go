//go:build linux && !race

package examples

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/settkv/sett/internal/testing/long"
	"github.com/settkv/sett/internal/testing/procs"
)

// copyRecipes copies the recipes to a new directory, in which interpreters and linters may leave their files.
func copyRecipes(t *testing.T) (dir string) {
	dir = t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS("recipes")))
	return dir
}

// needProgram returns the path of a program, or skips the test.
func needProgram(t *testing.T, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	long.Need(t, name, err, exec.ErrNotFound)
	return path
}

const eslintConfig = `{
	"root": true,
	"extends": "eslint:recommended",
	"env": {"node": true, "es2020": true},
	"parserOptions": {"sourceType": "module"},
	"globals": {"crypto": "readonly", "fetch": "readonly", "AbortController": "readonly", "AbortSignal": "readonly",
		"TextDecoderStream": "readonly"}
}`

func TestRecipesPassTheLinters(t *testing.T) {
	long.Test(t)
	dir := copyRecipes(t)
	must(t, os.WriteFile(filepath.Join(dir, ".eslintrc.json"), []byte(eslintConfig), 0o600))
	for linter, args := range map[string]string{
		"shellcheck": "--shell bash *.sh",
		"flake8":     "--max-line-length 120 *.py",
		"mypy":       "--strict --python-version 3.9 --cache-dir /dev/null *.py",
		"eslint":     "--format unix *.mjs",
	} {
		t.Run(linter, func(t *testing.T) {
			needProgram(t, linter)
			cmd := procs.Command("sh", "-c", linter+" "+args)
			cmd.Dir = dir
			// A Node.js from another source does not find the modules of Debian's eslint by itself.
			cmd.Env = append(cmd.Env, "NODE_PATH=/usr/share/nodejs:/usr/lib/nodejs", "ESLINT_USE_FLAT_CONFIG=false")
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}
