package dev

import "syscall"

// childAttributes puts a node into a process group of its own, so that Ctrl-C reaches only sett
// dev, which then stops the nodes. The kernel kills the node if sett dev dies.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
