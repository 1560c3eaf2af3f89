package compat

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

// lastRelease is the only earlier version that the tests build. Golden data stands for the others.
var lastRelease = struct {
	version
	level int // its highest feature level
}{fromHistory("0.3.0", "ce83a4dd"), feature.Level5}

// root is the directory of this version's source.
const root = "../.."

// work is a temporary directory for sources and binaries.
var work string

func TestMain(m *testing.M) {
	var err error
	if work, err = os.MkdirTemp("", "sett-compat"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	defer os.RemoveAll(work)
	long.Parallel(4) // the tests mostly wait
	m.Run()
}

// needCompat skips t unless the tests of this package are wanted, and otherwise runs it in parallel with them.
func needCompat(t *testing.T) {
	t.Helper()
	if os.Getenv("SETT_COMPAT") != "1" {
		long.Test(t)
	}
	t.Parallel()
}

// command returns a command whose environment has no settings of sett. With -trimpath, Go's build cache serves a source in
// any directory.
func command(name string, args ...string) *exec.Cmd {
	cmd := procs.Command(name, args...)
	cmd.Env = append(cmd.Env, "CGO_ENABLED=0", "GOFLAGS=-trimpath -buildvcs=false")
	return cmd
}

// output runs cmd and returns its standard output. An error contains the standard error.
func output(cmd *exec.Cmd) (string, error) {
	// This is enough for a build with a cold cache, and ends a node that should have refused to start.
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Minute)
	defer cancel()
	return procs.Output(ctx, cmd)
}

// version is a version of Sett. Its functions do their work once, and return paths.
type version struct {
	name           string
	source, binary func() (string, error)
}

// thisName is the version that this source's binary reports.
const thisName = "this-build"

var thisVersion = newVersion(thisName, func() (string, error) { return root, nil })

func fromHistory(name, commit string) version {
	return newVersion(name, func() (string, error) {
		dir, archive := filepath.Join(work, commit), filepath.Join(work, commit+".tar")
		if _, err := output(command("git", "-C", root, "archive", "--prefix", commit+"/", "-o", archive, commit)); err != nil {
			return "", fmt.Errorf("%w; a shallow clone needs git fetch --unshallow", err)
		}
		_, err := output(command("tar", "-xf", archive, "-C", work))
		return dir, err
	})
}

func newVersion(name string, source func() (string, error)) version {
	source = sync.OnceValues(source)
	return version{name: name, source: source, binary: sync.OnceValues(func() (string, error) {
		if bin := os.Getenv("SETT_COMPAT_BINARY"); bin != "" && name == thisName {
			return bin, nil
		}
		dir, err := source()
		if err != nil {
			return "", err
		}
		bin := filepath.Join(work, "sett-"+name)
		_, err = output(command("go", "-C", dir, "build", "-ldflags", "-s -w -X main.version="+name, "-o", bin, "./cmd/sett"))
		return bin, err
	})}
}

// pathOf returns the result of a function of a version.
func pathOf(t *testing.T, get func() (string, error)) string {
	t.Helper()
	path, err := get()
	must(t, err)
	return path
}

var must = check.Must
