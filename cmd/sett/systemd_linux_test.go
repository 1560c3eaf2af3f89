package main

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// unitSetting returns the words of all lines of the packaged unit that set name.
func unitSetting(t *testing.T, name string) (words []string) {
	t.Helper()
	unit, err := os.ReadFile("../../deploy/package/sett.service")
	must(t, err)
	for line := range strings.Lines(string(unit)) {
		if value, ok := strings.CutPrefix(line, name+"="); ok {
			words = append(words, strings.Fields(value)...)
		}
	}
	return words
}

func TestPackagedUnitRestartsACrashedNode(t *testing.T) {
	t.Parallel()
	if limit := unitSetting(t, "LimitCORE"); !slices.Equal(limit, []string{"0"}) {
		t.Errorf("LimitCORE is %q, so a crash can write values to a core file", limit)
	}
	socket, expect := listenAsSystemd(t)
	urls := freeURLs(t, "http", 2)
	cmd := program(t, "etcd", "--data-dir", t.TempDir(), "--listen-client-urls", urls[0],
		"--advertise-client-urls", urls[0], "--listen-peer-urls", urls[1])
	cmd.Env = slices.Concat(cmd.Env, []string{"GOTRACEBACK=", "NOTIFY_SOCKET=" + socket}, unitSetting(t, "Environment"))
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Process.Kill() }) // it has ended unless the test failed early
	must(t, unix.Prlimit(cmd.Process.Pid, unix.RLIMIT_CORE, &unix.Rlimit{}, nil))
	expect("READY=1")

	must(t, cmd.Process.Signal(syscall.SIGSEGV))
	err := cmd.Wait()
	if err == nil || slices.Contains(unitSetting(t, "RestartPreventExitStatus"), strconv.Itoa(cmd.ProcessState.ExitCode())) {
		t.Errorf("the crashed node ended with %v, after which systemd does not restart it", err)
	}
}

// listenAsSystemd returns the path of a notify socket, and a function that checks its next message.
func listenAsSystemd(t *testing.T) (socket string, expect func(string)) {
	t.Helper()
	dir, err := os.MkdirTemp("", "") // the path of a socket must be short
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
	c, err := net.ListenPacket("unixgram", filepath.Join(dir, "s"))
	must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c.LocalAddr().String(), func(want string) {
		t.Helper()
		must(t, c.SetDeadline(time.Now().Add(time.Minute)))
		got := make([]byte, 4096)
		if n, _, err := c.ReadFrom(got); string(got[:n]) != want {
			t.Fatalf("systemd got %q, %v; want %q", got[:n], err, want)
		}
	}
}
