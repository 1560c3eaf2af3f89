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

	"github.com/settkv/sett/internal/testing/check"
	"github.com/settkv/sett/internal/testing/long"
	"github.com/settkv/sett/internal/testing/procs"
)

// format1 is the commit of the last version with data directories of format 1.
const format1 = "7fe84ff"

// release is a version with which this one must stay compatible.
type release struct {
	version
	level int // its highest feature level
}

// thisLevel is the highest feature level of this version.
const thisLevel = 5

var (
	release010  = release{fromHistory("bd98a935"), 3}
	release020  = release{fromHistory("728cba29"), 4}
	releases    = []release{{fromHistory("de6367c"), 1}, {fromHistory("f5198f8"), 2}, release010, release020}
	lastRelease = releases[len(releases)-1]
)

// forEachRelease runs test for each release, in parallel subtests with the names of their commits.
func forEachRelease(t *testing.T, test func(*testing.T, release)) {
	t.Helper()
	needCompat(t)
	t.Parallel()
	for _, r := range releases {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			test(t, r)
		})
	}
}

// root is the directory of this version's source.
const root = "../../.."

// work is a temporary directory for sources and binaries.
var work string

func TestMain(m *testing.M) {
	var err error
	if work, err = os.MkdirTemp("", "sett-compat"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	defer os.RemoveAll(work)
	m.Run()
}

func needCompat(t *testing.T) {
	t.Helper()
	if os.Getenv("SETT_COMPAT") != "1" {
		long.Test(t)
	}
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
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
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

var (
	format1Version = fromHistory(format1)
	thisVersion    = newVersion(thisName, func() (string, error) { return root, nil })
)

func fromHistory(commit string) version {
	return newVersion(commit, func() (string, error) {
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
