package supervise

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// sessionAttributes starts a session. Its leader dies with this process, even before killMarked can see it.
func sessionAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
}

// dieWithParent makes a process die with the thread that starts it.
func dieWithParent(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGKILL }

// rename sets the name by which ps and killall know this process.
func rename(name string) {
	_ = os.WriteFile("/proc/self/comm", []byte(name), 0) // /proc may be missing
}

// hasVariable reports whether a process has started with this variable in its environment.
func hasVariable(pid int, variable string) bool {
	environ, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/environ") // it may have ended, or be another user's
	return slices.Contains(strings.Split(string(environ), "\x00"), variable)
}

// isNestedGuard reports whether a process is the guard of a supervisor that runs under this one, and is in a group of
// its own. It must outlive its supervisor, because it alone knows the session of a job. It then ends by itself.
func isNestedGuard(pid, group int) bool {
	if pid != group {
		return false
	}
	args, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/cmdline") // it may have ended
	return string(args) == guardName+"\x00"
}

// killMarked kills the sessions of the processes that have this variable in their environment.
func killMarked(variable string) {
	for _, pid := range processes() {
		if id, err := unix.Getsid(pid); err == nil && hasVariable(pid, variable) {
			signalSession(id, syscall.SIGKILL)
		}
	}
}

// killMarkedGroups kills the process groups in this session that have a process with this variable. They may start
// others meanwhile, so it repeats the search until it finds no new one.
func killMarkedGroups(variable string) {
	own, _ := unix.Getsid(0) // it can't fail
	killed := map[int]bool{syscall.Getpgrp(): true}
	for known := 0; known < len(killed); {
		known = len(killed)
		for _, pid := range processes() {
			session, _ := unix.Getsid(pid) // after an error, Getpgid fails too
			group, err := syscall.Getpgid(pid)
			if err == nil && session == own && !killed[group] && hasVariable(pid, variable) && !isNestedGuard(pid, group) {
				killed[group] = true
				signalGroup(group, syscall.SIGKILL)
			}
		}
	}
}

// signalSession signals the processes of the session with this id, unless that is 0.
//
// No system call does that, so it signals the leader's group, and searches /proc for the other processes. These may
// fork meanwhile. So for SIGKILL it repeats the search until no new process can have left a child in the session.
func signalSession(id int, s syscall.Signal) {
	if id == 0 {
		return
	}
	signalGroup(id, s)
	seen := map[int]bool{}
	for again := true; again; again = again && s == syscall.SIGKILL {
		again = false
		for _, pid := range processes() {
			if !seen[pid] {
				seen[pid] = true
				again = signalMember(pid, id, s) || again
			}
		}
	}
}

// signalMember signals a process if it is in the session, but not in the leader's group. It reports whether it has
// done so, or the process has ended.
func signalMember(pid, session int, s syscall.Signal) bool {
	if id, err := unix.Getsid(pid); id != session {
		return errors.Is(err, syscall.ESRCH)
	}
	group, _ := syscall.Getpgid(pid) // after an error, Kill fails too
	if group == session || isNestedGuard(pid, group) {
		return false
	}
	err := syscall.Kill(pid, s)
	_ = syscall.Kill(pid, syscall.SIGCONT) // a stopped process handles no signal
	return !errors.Is(err, syscall.EPERM)
}

// reapOrphans collects the ended processes that jobs have left. The first process of a container inherits them, and
// they would count against its limit of processes. The guards share this process's session, and each command leads
// its own, so both are left to those who wait for them.
func reapOrphans() {
	own, _ := unix.Getsid(0) // it can't fail
	for _, pid := range processes() {
		if id, err := unix.Getsid(pid); err == nil && id != own && id != pid {
			_, _ = syscall.Wait4(pid, nil, syscall.WNOHANG, nil) // it may still run, or have another parent
		}
	}
}

// processes returns the ids of all processes, or none if /proc is not mounted.
func processes() (pids []int) {
	dir, err := os.Open("/proc")
	if err != nil {
		return nil
	}
	defer dir.Close()
	names, _ := dir.Readdirnames(0) // a part of the list is of use too
	for _, name := range names {
		if pid, err := strconv.Atoi(name); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}
