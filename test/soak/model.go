//go:build linux

package soak

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/settkv/sett/test/blackbox"
)

// verdict is the output of the checker, scripts/conformance/robustness, for a history without a violation.
type verdict struct {
	Operations, Events, Unanswered int
	Undecided                      bool
}

// unmodeled are the faults that need the mixed load, or that change keys or their history behind the model's back.
var unmodeled = []kind{restore, fullDisk, bitFlip, burst, lateRequests, bigPackets, oneWay}

// faultsOf returns the enabled faults that suit a mode.
func (r *run) faultsOf(m mode) []kind {
	unsuited := func(k kind) bool {
		return m.model && slices.Contains(unmodeled, k) || m.careless != slices.Contains(carelessKinds, k)
	}
	return slices.DeleteFunc(slices.Clone(r.enabled), unsuited)
}

// startChecker starts the checker as the only load of an empty cluster. The check of that load is the checker's
// verdict.
func (r *run) startChecker(ctx context.Context) (*load, error) {
	mix, file := []string{"etcd", "kubernetes"}[r.tally.rounds[r.mode]%2], filepath.Join(r.dir, "history.json")
	args := []string{mix, file}
	for _, n := range r.nodes {
		args = append(args, n.EtcdAddr)
	}
	ctx, kill := context.WithCancel(ctx)
	cmd := exec.CommandContext(ctx, r.checker, args...)
	cmd.Stderr, cmd.SysProcAttr = r.out, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	in, inErr := cmd.StdinPipe()
	pipe, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		kill()
		return nil, err
	}
	out := bufio.NewReader(pipe)
	// nextLine skips the lines that the model prints about a violation.
	nextLine := func(first byte) (line []byte, err error) {
		waiting, cancel := r.clock.within(ctx, patience)
		defer cancel()
		defer context.AfterFunc(waiting, kill)()
		for line, err = out.ReadBytes('\n'); err == nil && line[0] != first; line, err = out.ReadBytes('\n') {
			fmt.Fprintf(r.journal, "%s", line)
		}
		if err != nil {
			err = fmt.Errorf("the check of %s traffic against etcd's model has failed (%w); see above, and %s",
				mix, cmd.Wait(), file)
		}
		return line, err
	}
	l := &load{prefix: "key", ledger: blackbox.NewLedger(nil)}
	l.stop = func() {
		kill()
		_ = cmd.Wait() // nextLine reports failures
	}
	l.verdict = func() (v verdict, err error) {
		_ = in.Close() // the checker may have ended
		line, err := nextLine('{')
		if err != nil {
			return v, err
		}
		return v, json.Unmarshal(line, &v)
	}
	if _, err := nextLine('s'); err != nil {
		l.stop()
		return nil, err
	}
	return l, nil
}

// checkModel stops the checker's load, and checks its verdict and the content of all nodes.
func (r *run) checkModel(ctx context.Context) error {
	v, err := r.load.verdict()
	if err != nil {
		return err
	}
	r.say("  etcd's model: %+v", v)
	r.tally.modeled.Operations += v.Operations
	r.tally.modeled.Events += v.Events
	r.tally.modeled.Unanswered += v.Unanswered
	if v.Undecided {
		r.tally.undecided++
	}
	_, err = r.listAll(ctx)
	return err
}
