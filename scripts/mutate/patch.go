package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

var (
	testLine = regexp.MustCompile(`(?m)^Test: (\S+) +(\S+)`)
	fileLine = regexp.MustCompile(`(?m)^\+\+\+ [a-z]/(\S+)`)
)

// mutant is a patch with the tests that must notice it.
type mutant struct {
	name       string
	pkg, tests string // a directory, and a regular expression
	err        error  // why the mutant can't be tried

	patched   map[string]string // the path of the patched copy of each file
	guards    []insertion
	unguarded error // why the mutant needs a separate binary

	binary, shared string // the test binaries of the mutant and of its control
	// overlay is the file with which binary was built.
	overlay string
}

// load reads a patch, and applies it to copies of its files in a new directory below work.
func load(ctx context.Context, patch, work string) *mutant {
	m := &mutant{name: strings.TrimSuffix(filepath.Base(patch), ".patch"), patched: map[string]string{}}
	m.err = m.apply(ctx, patch, filepath.Join(work, "patched", m.name))
	if m.err == nil {
		m.guards, m.unguarded = guardsOf(m)
	}
	return m
}

func (m *mutant) apply(ctx context.Context, patch, dir string) error {
	content, err := os.ReadFile(patch)
	if err != nil {
		return err
	}
	text := string(content)
	test := testLine.FindStringSubmatch(text)
	if test == nil {
		return errors.New("the patch has no line 'Test: ./package regexp'")
	}
	m.pkg, m.tests = test[1], test[2]
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for _, match := range fileLine.FindAllStringSubmatch(text, -1) {
		file := match[1]
		if !filepath.IsLocal(file) {
			return fmt.Errorf("the patch changes %s, which is outside the module", file)
		}
		m.patched[file] = filepath.Join(dir, file)
		source, err := os.ReadFile(file)
		if os.IsNotExist(err) {
			continue // the patch may create the file
		} else if err != nil {
			return err
		}
		if err := writeFile(m.patched[file], source); err != nil {
			return err
		}
	}
	cmd := exec.CommandContext(ctx, "git", "-C", dir, "apply", "--whitespace=nowarn")
	cmd.Stdin = strings.NewReader(text)
	// Within a repository, git apply would silently skip files outside the current directory.
	cmd.Env = append(os.Environ(), "GIT_DIR="+filepath.Join(dir, "none"))
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("the patch does not apply: %w\n%s", err, out)
	}
	return nil
}

func writeFile(path string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return os.WriteFile(path, content, 0o600)
}
