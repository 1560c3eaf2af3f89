package procs

import (
	"os"
	"os/exec"
	"syscall"
)

// bindToParent makes the kernel kill the process when this one ends. The process gets its own process group, so Ctrl-C
// reaches only this one.
func bindToParent(cmd *exec.Cmd) {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	cmd.SysProcAttr.Pdeathsig, cmd.SysProcAttr.Setpgid = syscall.SIGKILL, true
}

func killGroup(pid int) { _ = syscall.Kill(-pid, syscall.SIGKILL) } // the group is usually empty

// setGID gives the process a group id, unless gid is 0 or this process is not root.
func setGID(cmd *exec.Cmd, gid int) {
	if gid != 0 && os.Geteuid() == 0 {
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Gid: uint32(gid)}}
	}
}
