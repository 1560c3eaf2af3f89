//go:build !linux

package dev

import "syscall"

// childAttributes returns nil, because other systems have no parent death signal. The nodes stay
// in the process group of sett dev, so that signals from the terminal reach them too.
func childAttributes() *syscall.SysProcAttr { return nil }
