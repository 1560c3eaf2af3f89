//go:build linux

package soak

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/settkv/sett/test/faultdisk"
	"github.com/settkv/sett/test/procs"
)

// restartDelay is the time after which a node that has ended by itself is started again.
const restartDelay = time.Second

// node is a sett process with a supervisor: it runs unless it is held.
type node struct {
	// mu guards the Process, which is nil while none runs.
	*procs.Node
	clockFile string          // has the shift of its wall clock
	modeled   bool            // only the checker may change its keys
	log       *os.File        // the file Log
	disk      *faultdisk.Disk // nil if Dir is a plain directory

	responsive atomic.Bool // it was ready at the last probe

	// Only the goroutine of the run uses these fields.
	serverID  string
	memberID  uint64 // in etcd's API; 0 if the server is new
	faults    int    // active faults
	destroyed bool   // a fault of this round may have cost the node its data

	mu      sync.Mutex
	gone    chan struct{} // closed when the supervisor has seen the end of the process
	holds   int
	cgroup  procs.Cgroup // which new processes enter after their start; empty for none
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
	if n.holds > 0 || n.Process != nil {
		return
	}
	fmt.Fprintf(n.log, "==== started at %s\n", time.Now().Format(timeFormat))
	from := n.logSize()
	if err := n.Start(); err != nil {
		n.trouble = errors.Join(n.trouble, fmt.Errorf("start %s: %w", n.ID, err))
		return
	}
	n.gone = make(chan struct{})
	n.enterCgroupLocked()
	go n.supervise(n.Process, from)
}

// lastWords matches the line with which a process explains its end.
var lastWords = regexp.MustCompile(`(?m)^(sett:|panic:|fatal error:|unexpected fault).*`)

func (n *node) supervise(p *procs.Process, logFrom int64) {
	result := cmp.Or(p.Wait(), errors.New("exit status 0"))
	n.mu.Lock()
	defer n.mu.Unlock()
	fmt.Fprintf(n.log, "==== ended at %s: %v\n", time.Now().Format(timeFormat), result)
	n.Process = nil
	close(n.gone)
	if n.holds > 0 {
		return
	}
	if !n.excused && n.trouble == nil {
		n.trouble = fmt.Errorf("%s ended by itself (%w), though its disk and its memory had no fault: %s", n.ID, result, n.logged(logFrom, lastWords))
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
	return n.Process != nil && n.Signal(s) == nil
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
func (n *node) wipe() error { return os.RemoveAll(n.Dir) }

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
