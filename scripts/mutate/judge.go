package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"sync"
	"time"
)

type verdict string

const (
	caught verdict = "caught"
	missed verdict = "MISSED"
	broken verdict = "ERROR"
)

var (
	failedTest = regexp.MustCompile(`(?m)^ *--- FAIL: (\S+)`)
	passedTest = regexp.MustCompile(`(?m)^--- PASS: `)
)

// control is a run of tests without a mutant.
type control struct {
	binary, pkg, tests string
	long               string // the value of TEST_LONG
}

// judge runs the tests of mutants. It is safe for concurrent use.
type judge struct {
	limit time.Duration // of one run

	mu       sync.Mutex
	controls map[control]func() error
}

// try returns the verdict on m, and its reason. The tests run at their full size only if the quick size misses m.
func (j *judge) try(ctx context.Context, m *mutant) (verdict, string) {
	if m.err != nil {
		return broken, m.err.Error()
	}
	var out []byte
	for _, long := range []string{"0", "1"} {
		c := control{m.shared, m.pkg, m.tests, long}
		var err error
		out, err = j.run(ctx, c, m.binary, m.environment()...)
		if err == nil {
			continue
		}
		failure := failedTest.FindSubmatch(out)
		if failure == nil {
			return broken, fmt.Sprintf("%v without a failed test\n%s", err, out)
		}
		if err := j.once(ctx, c)(); err != nil {
			return broken, err.Error()
		}
		return caught, string(failure[1])
	}
	if !passedTest.Match(out) {
		return broken, fmt.Sprintf("no test ran for %s\n%s", m.tests, out)
	}
	return missed, m.tests + " passes without the rule"
}

// once returns a function that fails unless c passes. Mutants with the same control share one run.
func (j *judge) once(ctx context.Context, c control) func() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.controls[c] == nil {
		j.controls[c] = sync.OnceValue(func() error {
			if out, err := j.run(ctx, c, c.binary, switchVariable+"="); err != nil || !passedTest.Match(out) {
				return fmt.Errorf("%s does not pass without the patch either\n%s", c.tests, out)
			}
			return nil
		})
	}
	return j.controls[c]
}

// environment switches m on, also in the programs that its tests build.
func (m *mutant) environment() []string {
	return []string{switchVariable + "=" + m.name, "GOFLAGS=" + os.Getenv("GOFLAGS") + " '-overlay=" + m.overlay + "'"}
}

// run runs the tests of c from binary, with more variables in their environment.
func (j *judge) run(ctx context.Context, c control, binary string, env ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, j.limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, binary, "-test.v", "-test.failfast", "-test.run", c.tests)
	cmd.Dir = c.pkg
	// A failed property test needs no smallest example, and must leave no file in the working tree.
	cmd.Env = append(cmd.Environ(), "RAPID_NOFAILFILE=true", "RAPID_SHRINKTIME=0s")
	cmd.Env = append(cmd.Env, "TEST_LONG="+c.long)
	cmd.Env = append(cmd.Env, env...)
	cmd.WaitDelay = 10 * time.Second // a child of a killed test may hold the output open
	out, err := cmd.CombinedOutput()
	if ctx.Err() != nil {
		return out, ctx.Err()
	}
	return out, err
}
