//go:build unix

package main

import (
	"bufio"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/settkv/sett/test/long"
)

func TestServeOutlivesHangups(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "sett.yaml")
	if err := syscall.Mkfifo(file, 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := program(t, "serve", "--config", file, "--data-dir", filepath.Join(dir, "data"),
		"--http-addr", "127.0.0.1:0", "--raft-addr", "127.0.0.1:0", "--gossip-addr", "127.0.0.1:0")
	log, err := cmd.StderrPipe()
	if err = errors.Join(err, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill() })
	// The pipe opens when the process begins to read its configuration.
	pipe, err := os.OpenFile(file, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	_ = cmd.Process.Signal(syscall.SIGHUP) // Wait reports a process that has ended
	_, err = io.WriteString(pipe, "id: n1\n")
	if err = errors.Join(err, pipe.Close()); err != nil {
		t.Error(err)
	}
	var all []string
	for lines := bufio.NewScanner(log); lines.Scan(); {
		all = append(all, lines.Text())
		_ = cmd.Process.Signal(syscall.SIGHUP)
		if strings.Contains(lines.Text(), `"node started"`) {
			_ = cmd.Process.Signal(syscall.SIGTERM)
		}
	}
	if err := cmd.Wait(); err != nil {
		t.Errorf("the node ended with %v:\n%s", err, strings.Join(all, "\n"))
	}
}

func TestDevOutlivesHangups(t *testing.T) {
	long.Test(t)
	d := startDev(t, t.TempDir(), "--nodes", "1", "--http-base", "0")
	d.processes(1)
	if err := d.cmd.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	d.endpoints(1)
	if err := d.end(); err != nil {
		t.Error(err)
	}
}
