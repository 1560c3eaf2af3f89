//go:build !linux

package procs

import "os/exec"

// Only Linux can kill a process when its parent ends. Here it stays in the parent's group, so that Ctrl-C ends both.
func bindToParent(*exec.Cmd) {}
func killGroup(int)          {}
func setGID(*exec.Cmd, int)  {}
