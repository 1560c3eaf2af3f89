package main

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/settkv/sett/test/crash"
	"github.com/settkv/sett/test/long"
)

// mountReadOnly makes dirs read-only for the calling goroutine and the processes that it starts. The goroutine gets a thread with
// a private mount namespace, which ends with it.
func mountReadOnly(t *testing.T, dirs ...string) {
	t.Helper()
	runtime.LockOSThread()
	long.Need(t, "a mount namespace", syscall.Unshare(syscall.CLONE_NEWNS), os.ErrPermission)
	long.Need(t, "private mounts", syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""), os.ErrPermission)
	for _, dir := range dirs {
		if err := syscall.Mount(dir, dir, "", syscall.MS_BIND, ""); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
		if err := syscall.Mount("", dir, "", syscall.MS_BIND|syscall.MS_REMOUNT|syscall.MS_RDONLY, ""); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "probe"), nil, 0o600); !errors.Is(err, syscall.EROFS) {
			t.Fatalf("%s is not read-only: %v", dir, err)
		}
	}
}

func TestReadingCommandsWorkOnReadOnlyMount(t *testing.T) {
	long.Test(t)
	t.Parallel()
	volume := t.TempDir()
	stopped, crashed := filepath.Join(volume, "data"), filepath.Join(volume, "crashed")
	backup, audit := filepath.Join(volume, "backup.sett"), filepath.Join(volume, "audit")
	run := func(t *testing.T, want string, args ...string) {
		t.Helper()
		cmd := program(t, args...)
		cmd.Dir = volume
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
			t.Errorf("sett %v: %v, want %q in\n%s", args, err, want, out)
		}
	}
	if !t.Run("fill", func(t *testing.T) { // the node stops at its end
		_, addr := serveNode(t, volume, "--data-dir", stopped, "--audit-log", audit)
		run(t, "", "put", "greeting", "hello", "--endpoints", addr, "--timeout", "1m")
		run(t, "", "snapshot", "save", backup, "--endpoints", addr, "--timeout", "1m")
		if err := crash.Copy(stopped, crashed); err != nil {
			t.Fatal(err)
		}
	}) {
		return
	}
	mountReadOnly(t, volume)
	for _, dir := range []string{stopped, crashed} {
		run(t, "\nkey \"greeting\"", "node", "inspect", "--data-dir", dir, "--keys", "--log")
		run(t, "The last log entry has term", "node", "recover", "--data-dir", dir)
	}
	run(t, "", "snapshot", "verify", backup)
	run(t, "revision", "snapshot", "inspect", backup)
	run(t, "backup.sett", "snapshot", "list", volume)
	run(t, "greeting", "audit", audit)
	run(t, "data-dir", "serve", "--data-dir", stopped, "--print-config")
}
