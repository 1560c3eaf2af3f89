package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
)

// build gives each mutant its binaries, or an error. It fails after a compile error outside the patches.
func build(ctx context.Context, mutants []*mutant, work string) error {
	mutants = slices.DeleteFunc(slices.Clone(mutants), func(m *mutant) bool { return m.err != nil })
	overlay, err := compileGuards(ctx, mutants, filepath.Join(work, "guarded"))
	if err != nil {
		return err
	}
	shared := map[string]func() error{}
	for _, m := range mutants {
		m.shared = filepath.Join(work, "shared", m.pkg, filepath.Base(m.pkg)+".test")
		m.binary, m.overlay = m.shared, overlay
		shared[m.shared] = sync.OnceValue(func() error { return buildTests(ctx, m.pkg, overlay, m.shared) })
	}
	inParallel(runtime.GOMAXPROCS(0), mutants, func(m *mutant) {
		m.err = shared[m.shared]()
		if m.err == nil && m.unguarded != nil {
			m.err = buildSeparately(ctx, m, filepath.Join(work, "separate", m.name))
		}
	})
	return ctx.Err()
}

func buildSeparately(ctx context.Context, m *mutant, dir string) error {
	overlay, err := writeOverlay(dir, m.patched)
	if err != nil {
		return err
	}
	m.binary = filepath.Join(dir, filepath.Base(m.shared))
	m.overlay = overlay
	return buildTests(ctx, m.pkg, overlay, m.binary)
}

// compileGuards returns the path of an overlay with all guards that compile. The other mutants lose their guards, so a
// separate build decides whether their patches are at fault.
func compileGuards(ctx context.Context, mutants []*mutant, dir string) (string, error) {
	for {
		files, err := writeGuards(mutants, dir)
		if err != nil {
			return "", err
		}
		overlay, err := writeOverlay(dir, files)
		if err != nil || len(files) == 0 {
			return overlay, err
		}
		args := []string{"build", "-overlay", overlay, "-ldflags=-s -w", "-o", os.DevNull}
		for file := range files {
			args = append(args, "./"+filepath.Dir(file))
		}
		err = compile(ctx, args...)
		if err == nil || !dropGuards(mutants, err.Error()) {
			return overlay, err
		}
	}
}

// dropGuards removes the guards that the compiler's output blames, and reports whether there were any.
func dropGuards(mutants []*mutant, output string) bool {
	dropped := false
	for _, m := range mutants {
		if m.guards != nil && strings.Contains(output, m.marker()) {
			m.guards = nil
			m.unguarded = errors.New("its guard does not compile")
			dropped = true
		}
	}
	return dropped
}

// writeGuards writes the files of the shared overlay below dir, and returns their paths by the files they replace.
func writeGuards(mutants []*mutant, dir string) (map[string]string, error) {
	byFile := map[string][]insertion{}
	for _, m := range mutants {
		for _, in := range m.guards {
			byFile[in.at.Filename] = append(byFile[in.at.Filename], in)
		}
	}
	contents := map[string]string{}
	for file, insertions := range byFile {
		s, err := parse(file)
		if err != nil {
			return nil, err
		}
		contents[file] = withInsertions(s.content, insertions)
		switchFile := filepath.Join(filepath.Dir(file), "activemutant.go")
		contents[switchFile] = fmt.Sprintf(switchSource, s.tree.Name, switchVariable)
	}
	files := map[string]string{}
	for file, content := range contents {
		files[file] = filepath.Join(dir, file)
		if err := writeFile(files[file], []byte(content)); err != nil {
			return nil, err
		}
	}
	return files, nil
}

// writeOverlay writes the file for Go's flag -overlay into dir, and returns its path.
func writeOverlay(dir string, files map[string]string) (string, error) {
	absolute := map[string]string{} // a test builds from its own directory
	for file, replacement := range files {
		path, err := filepath.Abs(file)
		if err != nil {
			return "", err
		}
		absolute[path] = replacement
	}
	content, err := json.Marshal(struct{ Replace map[string]string }{absolute})
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return path, writeFile(path, content)
}

func buildTests(ctx context.Context, pkg, overlay, binary string) error {
	err := compile(ctx, "test", "-c", "-vet=off", "-ldflags=-s -w", "-overlay", overlay, "-o", binary, pkg)
	if err != nil {
		return err
	}
	if _, err := os.Stat(binary); err != nil {
		return fmt.Errorf("%s has no tests", pkg)
	}
	return nil
}

// compile runs the go command. Its error contains the output.
func compile(ctx context.Context, args ...string) error {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Env = append([]string{"GOGC=400"}, os.Environ()...) // the compiler trades memory for time
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("does not build: %w\n%s", err, out)
	}
	return nil
}
