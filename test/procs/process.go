package procs

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
)

// Command is exec.Command with an environment that has no SETT_ variable.
func Command(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Env = environment()
	return cmd
}

func environment() []string {
	return slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "SETT_") })
}

// Output runs cmd and returns its standard output. It kills cmd when ctx ends. An error contains the standard error.
func Output(ctx context.Context, cmd *exec.Cmd) (string, error) {
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Start()
	if err == nil {
		defer context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() })() // it may have ended
		err = cmd.Wait()
	}
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", cmd, err, &stderr)
	}
	return stdout.String(), err
}

// Run is Output for a Command. It removes the white space around the output.
func Run(ctx context.Context, name string, args ...string) (string, error) {
	out, err := Output(ctx, Command(name, args...))
	return strings.TrimSpace(out), err
}

// Process is one run of a program. It is safe for concurrent use.
type Process struct {
	cmd  *exec.Cmd
	log  string
	gone chan struct{} // closed when the process has ended
	err  error         // read only after gone
}

// starts runs functions on one thread that never ends, because Linux kills a process when the thread that started it
// ends.
var starts = sync.OnceValue(func() chan<- func() {
	c := make(chan func())
	go func() {
		runtime.LockOSThread()
		for f := range c {
			f()
		}
	}()
	return c
})

// Start starts cmd, and appends its standard error to the file log. The standard output goes there too, unless cmd has
// another one.
func Start(cmd *exec.Cmd, log string) (*Process, error) {
	file, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer file.Close() // the process has its own copy
	cmd.Stderr = file
	if cmd.Stdout == nil {
		cmd.Stdout = file
	}
	bindToParent(cmd)
	started := make(chan error)
	starts() <- func() { started <- cmd.Start() }
	if err := <-started; err != nil {
		return nil, err
	}
	p := &Process{cmd: cmd, log: log, gone: make(chan struct{})}
	go func() {
		p.err = cmd.Wait()
		killGroup(p.Pid())
		close(p.gone)
	}()
	return p, nil
}

// Pid returns the id of the process.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// Signal sends a signal. It returns an error if the process has ended.
func (p *Process) Signal(s syscall.Signal) error { return p.cmd.Process.Signal(s) }

// Gone returns a channel that is closed when the process has ended.
func (p *Process) Gone() <-chan struct{} { return p.gone }

// Running reports whether the process has not ended yet.
func (p *Process) Running() bool {
	select {
	case <-p.gone:
		return false
	default:
		return true
	}
}

// Wait blocks until the process has ended, and returns the result of exec.Cmd.Wait.
func (p *Process) Wait() error {
	<-p.gone
	return p.err
}

// Stop sends SIGTERM, and returns the result of Wait.
func (p *Process) Stop() error { return p.end(syscall.SIGTERM) }

// Kill sends SIGKILL, and blocks until the process has ended.
func (p *Process) Kill() { _ = p.end(syscall.SIGKILL) } // the error reports the kill

func (p *Process) end(s syscall.Signal) error {
	_ = p.Signal(s) // it may have ended
	return p.Wait()
}

// Output returns the content of the log, which includes earlier runs with the same file.
func (p *Process) Output() string {
	text, err := os.ReadFile(p.log)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// Tail returns the last lines of Output.
func (p *Process) Tail(lines int) string {
	all := strings.Split(strings.TrimRight(p.Output(), "\n"), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}
