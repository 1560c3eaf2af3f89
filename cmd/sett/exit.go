package main

import (
	"errors"
	"fmt"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore"
)

// The exit codes. Scripts depend on them, so they must not change.
const (
	exitDone           = 0
	exitOther          = 1
	exitUsage          = 2
	exitNotFound       = 3
	exitPrecondition   = 4
	exitUnavailable    = 5
	exitOutcomeUnknown = 6
)

// usagef returns an error in a command line.
func usagef(format string, args ...any) error {
	return &codedError{exitUsage, fmt.Errorf(format, args...)}
}

// asUsage returns err, which may be nil, as an error in a command line.
func asUsage(err error) error {
	if err == nil {
		return nil
	}
	return &codedError{exitUsage, err}
}

// codedError is an error that names its exit code.
type codedError struct {
	code int
	error
}

func (e *codedError) Unwrap() error { return e.error }

// exitCode returns the exit code for an error.
func exitCode(err error) int {
	if e, ok := errors.AsType[*codedError](err); ok {
		return e.code
	}
	if errors.Is(err, restore.ErrUsage) {
		return exitUsage
	}
	e, ok := errors.AsType[*kv.Error](err)
	if !ok {
		return exitOther
	}
	if e.Outcome == kv.OutcomeUnknown || e.Code == kv.CodeOutcomeUnknown {
		return exitOutcomeUnknown
	}
	if e.Reason == kv.ReasonOutOfBounds {
		return exitPrecondition
	}
	switch e.Code {
	case kv.CodeInvalidArgument:
		if e.Line != 0 { // the error is in the input of a load, not in the command line
			return exitOther
		}
		return exitUsage
	case kv.CodeNotFound:
		return exitNotFound
	case kv.CodePreconditionFailed:
		return exitPrecondition
	case kv.CodeNoLeader, kv.CodeNotReady, kv.CodeTimeout, kv.CodeOverloaded, kv.CodeStandby:
		return exitUnavailable
	}
	return exitOther
}
