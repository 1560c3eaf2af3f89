//go:build linux && !race

package clients

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

// The version of ESLint in Debian 12 can't parse private members by itself, so tsc finds the unused names.
func TestClientsPassTheLinters(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for linter, args := range map[string]string{
		"flake8": "--max-line-length 120 python ../test/clients/testdata",
		"mypy":   "--strict --python-version 3.9 --cache-dir /dev/null python",
		"tsc": "--checkJs --allowJs --strict --noEmit --skipLibCheck --target es2022 --lib es2022 --module node16 " +
			"--noUnusedLocals --noUnusedParameters --noFallthroughCasesInSwitch --allowUnreachableCode false " +
			`--types node --typeRoots "$TYPES" js/sett.js`,
	} {
		t.Run(linter, func(t *testing.T) {
			need(t, linter)
			cmd := procs.Command("sh", "-c", linter+" "+args)
			cmd.Dir = "../../client"
			if linter == "tsc" {
				cmd.Env = append(cmd.Env, "TYPES="+nodeTypes(t))
			}
			output(t, cmd)
		})
	}
}

// nodeTypes returns the directory @types that has the types of Node.js: NODE_TYPES, or that of Debian's nodejs.
func nodeTypes(t *testing.T) string {
	dir := cmp.Or(os.Getenv("NODE_TYPES"), "/usr/share/nodejs/@types")
	_, err := os.Stat(filepath.Join(dir, "node"))
	long.Need(t, "the types of Node.js", err, fs.ErrNotExist)
	return dir
}
