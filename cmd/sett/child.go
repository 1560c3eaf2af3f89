package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/supervise"
)

// exitCannotStart is the exit code of shells for a command that is not found.
const exitCannotStart = 127

// errReported is the cause of an exit code that is passed on from a command, which has reported its failure itself.
var errReported = errors.New("the command failed")

func cannotStart(err error) error {
	return &codedError{exitCannotStart, fmt.Errorf("start the command: %w", err)}
}

// runCommand runs the command of sett lock or sett elect until it ends or the claim is lost.
func (h *holder) runCommand(ctx context.Context, cmd *supervise.Command, s *client.Session, g supervise.Grant) error {
	state, err := cmd.Run(ctx, s, g)
	switch {
	case errors.Is(err, supervise.ErrLost):
		return h.lost(g)
	case errors.Is(err, supervise.ErrInterrupted):
		return err
	case err != nil:
		return cannotStart(err)
	}
	return statusOf(state)
}

// statusOf returns the end of a process as a shell reports it.
func statusOf(p *os.ProcessState) error {
	if status, ok := p.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return &codedError{128 + int(status.Signal()), errReported}
	}
	if p.Success() {
		return nil
	}
	return &codedError{p.ExitCode(), errReported}
}
