//go:build unix && !linux

package supervise

import "syscall"

func sessionAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

// killMarked does nothing, because only Linux shows the environment of a process in a file.
func killMarked(string) {}

// killMarkedGroups does nothing, like killMarked.
func killMarkedGroups(string) {}

// dieWithParent and rename do nothing, because only Linux has the means.
func dieWithParent(*syscall.SysProcAttr) {}
func rename(string)                      {}

// signalSession reaches only the process group of the session's leader.
func signalSession(id int, s syscall.Signal) { signalGroup(id, s) }

// reapOrphans does nothing, because only Linux runs a worker as the first process of a container.
func reapOrphans() {}
