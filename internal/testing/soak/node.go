//go:build linux

package soak

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/settkv/sett/internal/testing/faultdisk"
	"github.com/settkv/sett/internal/testing/procs"
)

// restartDelay is the time after which a node that has ended by itself is started again.
const restartDelay = time.Second

// node is a sett process with a supervisor: it runs unless it is held.
type node struct {
	id, url, dir string
	etcdAddr     string
	clockFile    string // has the shift of its wall clock
	modeled      bool   // only the checker may change its keys
	command      []string
	log          *os.File        // the output of all its processes
	peerPorts    [2]int          // for Raft and for gossip
	group        int             // the firewall knows the node's packets by this group id; 0 without a firewall
	disk         *faultdisk.Disk // nil if dir is a plain directory

	responsive atomic.Bool // it was ready at the last probe

	// Only the goroutine of the run uses these fields.
	serverID  string
	faults    int  // active faults
	destroyed bool // a fault of this round may have cost the node its data

	mu      sync.Mutex
	process *os.Process   // nil while none runs
	gone    chan struct{} // closed when process has ended
	holds   int
	cgroup  procs.Cgroup // for new processes; empty for none
	excused bool         // a fault of this round may make the node end by itself
	trouble error        // failed starts, and exits without an excuse
}

// release undoes one hold, and starts the process after the last one. A new node is held once.
func (n *node) release() {
	n.mu.Lock()
	n.holds--
	n.mu.Unlock()
	n.start()
}

// start starts the process, unless it runs or the node is held.
func (n *node) start() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.holds > 0 || n.process != nil {
		return
	}
	fmt.Fprintf(n.log, "==== started at %s\n", time.Now().Format(timeFormat))
	cmd := exec.Command(n.command[0], n.command[1:]...)
	cmd.Stdout, cmd.Stderr, cmd.Env = n.log, n.log, []string{"GOMEMLIMIT=200MiB", clockVariable + "=" + n.clockFile}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if n.group != 0 {
		cmd.SysProcAttr.Credential = &syscall.Credential{Gid: uint32(n.group)}
	}
	from := n.logSize()
	if err := cmd.Start(); err != nil {
		n.trouble = errors.Join(n.trouble, fmt.Errorf("start %s: %w", n.id, err))
		return
	}
	n.process, n.gone = cmd.Process, make(chan struct{})
	n.enterCgroupLocked()
	go n.supervise(cmd, from)
}

// lastWords matches the line with which a process explains its end.
var lastWords = regexp.MustCompile(`(?m)^(sett:|panic:|fatal error:|unexpected fault).*`)

func (n *node) supervise(cmd *exec.Cmd, logFrom int64) {
	_ = cmd.Wait() // ProcessState has the result
	n.mu.Lock()
	defer n.mu.Unlock()
	fmt.Fprintf(n.log, "==== ended at %s: %v\n", time.Now().Format(timeFormat), cmd.ProcessState)
	n.process = nil
	close(n.gone)
	if n.holds > 0 {
		return
	}
	if !n.excused && n.trouble == nil {
		n.trouble = fmt.Errorf("%s ended by itself (%v), though its disk and its memory had no fault: %s", n.id, cmd.ProcessState, n.logged(logFrom, lastWords))
	}
	time.AfterFunc(restartDelay, n.start)
}

// hold keeps the node from being started until release. It doesn't end a running process.
func (n *node) hold() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.holds++
}

// signal sends a signal to the process, and reports whether there is one.
func (n *node) signal(s syscall.Signal) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.process != nil && n.process.Signal(s) == nil
}

// end sends a signal to the process of a held node and waits until it has ended. After 3 s it kills the process. It reports
// whether there was a process.
func (n *node) end(s syscall.Signal) bool {
	n.mu.Lock()
	gone := n.gone
	n.mu.Unlock()
	if gone == nil {
		return false
	}
	ran := n.signal(s)
	select {
	case <-gone:
	case <-time.After(3 * time.Second):
		n.signal(syscall.SIGKILL)
		<-gone
	}
	return ran
}

// whileDown kills the process, calls f, and starts the node again unless another fault holds it.
func (n *node) whileDown(f func() error) error {
	n.hold()
	defer n.release()
	n.end(syscall.SIGKILL)
	return f()
}

// wipe deletes the data directory. The node must be down.
func (n *node) wipe() error { return os.RemoveAll(n.dir) }

// excuse sets whether the node may end by itself.
func (n *node) excuse(excused bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.excused = excused
}

// takeTrouble returns and forgets the failed starts and the exits without an excuse.
func (n *node) takeTrouble() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	err := n.trouble
	n.trouble = nil
	return err
}

// watchLog returns a function that returns the first match of pattern in the output since this call, or "".
func (n *node) watchLog(pattern *regexp.Regexp) func() string {
	from := n.logSize()
	return func() string { return n.logged(from, pattern) }
}

func (n *node) logSize() int64 {
	info, err := n.log.Stat()
	if err != nil {
		return 0
	}
	return info.Size()
}

func (n *node) logged(from int64, pattern *regexp.Regexp) string {
	text, _ := io.ReadAll(io.NewSectionReader(n.log, from, 1<<30)) // a part of the log is better than none
	return fmt.Sprintf("%.300s", bytes.TrimSpace(pattern.Find(text)))
}
