//go:build linux && !race

package examples

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/settkv/sett/internal/testing/long"
	"github.com/settkv/sett/internal/testing/procs"
)

// recipeBlock matches a program of the page, after the name of its file.
var recipeBlock = regexp.MustCompile("(?s)`(\\S+)`:\n\n```(?:bash|python|js)\n(.*?)```")

// saveRecipes writes the programs of the page to a new directory.
func saveRecipes(t *testing.T) (dir string) {
	const programs, maxLines = 15, 30
	page, err := os.ReadFile("../docs/use/recipes.md")
	must(t, err)
	blocks := recipeBlock.FindAllStringSubmatch(string(page), -1)
	if len(blocks) != programs {
		t.Fatalf("the page has %d programs, and the tests know %d", len(blocks), programs)
	}
	dir = t.TempDir()
	for _, block := range blocks {
		name, code := block[1], block[2]
		if n := strings.Count(code, "\n"); n > maxLines {
			t.Errorf("%s has %d lines, want at most %d", name, n, maxLines)
		}
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(code), 0o600))
	}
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
	dir := saveRecipes(t)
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
