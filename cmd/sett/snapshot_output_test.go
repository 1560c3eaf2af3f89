package main

import (
	"os"
	"strings"
	"testing"
)

// A backup on standard output has nothing behind it, so that it can be restored.
func TestSnapshotToOutput(t *testing.T) {
	node := newBackupNode(t)
	t.Chdir(t.TempDir())
	for _, name := range []string{"-", "/dev/stdout", "/dev/fd/1", "/proc/self/fd/1"} {
		saved := sett(t, "", []string{"SETT_ENDPOINTS=" + node.URL}, "snapshot", "save", name)
		if err := os.WriteFile("piped", []byte(saved.out), 0o600); err != nil {
			t.Fatal(err)
		}
		if r := sett(t, "", nil, "snapshot", "verify", "piped"); saved.code != 0 || r.code != 0 {
			t.Errorf("save %s: %d %s, verify: %+v", name, saved.code, saved.stderr, r)
		}
	}
}

// As paths, the addresses of buckets would be directories below the current one.
func TestBucketsAreNoPaths(t *testing.T) {
	f := newFake(t)
	t.Chdir(t.TempDir())
	for _, command := range []string{"export s3://backups/all", "snapshot rolling s3://backups/all"} {
		if r := sett(t, "", []string{"SETT_ENDPOINTS=" + f.URL}, strings.Fields(command)...); r.code != exitUsage {
			t.Errorf("%s: %+v", command, r)
		}
	}
	if left, err := os.ReadDir("."); len(left) > 0 || err != nil {
		t.Errorf("left %v, %v", left, err)
	}
}
