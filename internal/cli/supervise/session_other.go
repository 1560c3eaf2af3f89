//go:build unix && !linux

package supervise

import "syscall"

func sessionAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

// signalSession reaches only the process group of the session's leader.
func signalSession(id int, s syscall.Signal) { signalGroup(id, s) }
