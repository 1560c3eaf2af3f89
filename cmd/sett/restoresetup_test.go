package main

import (
	"path/filepath"
	"strings"
	"testing"
)

const (
	lostAdmin     = " --token sett_Do6R3B29mHiJ9iMz9nbXsJXlKa2oQVoEMlBRA5C6Aj8"
	restoreOfLost = "restore testdata/target --at 2026-12-29T12:56:04.148Z"
)

// successor is an empty node that replaces the closed cluster of testdata/target.
type successor struct {
	t    *testing.T
	addr string
}

func newSuccessor(t *testing.T) successor {
	t.Helper()
	_, addr := serveNode(t, t.TempDir(), "--id", "n1")
	return successor{t, addr}
}

// expect checks whether a command line succeeds, and that it prints text. It returns the standard output.
func (s successor) expect(line string, succeeds bool, text string) string {
	s.t.Helper()
	r := runNoted(s.t, "", []string{"SETT_ENDPOINTS=" + s.addr, "SETT_TIMEOUT=1m"}, strings.Fields(line)...)
	if (r.code == exitDone) != succeeds || !strings.Contains(r.out+r.stderr, text) {
		s.t.Fatalf("%s: %+v, want success %v and %q", line, r, succeeds, text)
	}
	return strings.TrimSpace(r.out)
}

func TestRestoreWithSetup(t *testing.T) {
	t.Parallel()
	s := newSuccessor(t)
	s.expect(restoreOfLost+" --with-setup --keys-only", false, "not both")
	s.expect(restoreOfLost+" --with-setup --prefix k", false, "can't be combined")
	s.expect(restoreOfLost+" --with-setup --dry-run", true, "2 tokens")
	for _, flags := range []string{" --prefix k", " --missing-only", ""} {
		s.expect(restoreOfLost+flags+" --keys-only", true, "")
	}
	s.expect("get k", true, "second")

	s.expect(restoreOfLost+" --with-setup", true, "restored the settings, 2 tokens")
	s.expect("get k", false, "token")
	s.expect("get k"+lostAdmin, true, "second")
	s.expect("quota list"+lostAdmin, true, "/registry/pods/shop/")
	s.expect("settings get history-retention"+lostAdmin, true, "3h")

	s.expect(restoreOfLost+" --with-setup"+lostAdmin, true, "nothing to do")

	s.expect("token revoke till"+lostAdmin, true, "")
	s.expect(restoreOfLost+" --with-setup"+lostAdmin, false, "don't come back: till")
	list := s.expect("token list"+lostAdmin, true, "")
	if strings.Contains(list, "till") || strings.Contains(list, "restore") {
		t.Errorf("a revoked token is listed:\n%s", list)
	}
}

func TestRestoreIntoAClusterThatItsDeploymentHasClosed(t *testing.T) {
	t.Parallel()
	s := newSuccessor(t)
	admin := " --token " + s.expect("auth enable -o raw", true, "")
	s.expect("policy put job --cluster snapshots"+admin, true, "")
	job := " --token " + s.expect("token create job --policy job -o raw"+admin, true, "")
	s.expect(restoreOfLost+" --with-setup"+job, false, "permission auth")
	s.expect(restoreOfLost+" --with-setup"+admin, true, "same name: admin")
	s.expect(restoreOfLost+" --with-setup"+admin, true, "nothing to do")
	s.expect("token list"+admin, true, "till")
	s.expect("get k"+lostAdmin, false, "token")
	s.expect("get k", false, "token")
}

func TestRestoreOfAFileWithoutSetup(t *testing.T) {
	t.Parallel()
	s := newSuccessor(t)
	dir := t.TempDir()
	writeBackupFile(t, dir, "file", backupOf(t, "lost", 0, 5, true))
	restore := "restore " + filepath.Join(dir, "file")
	s.expect(restore+" --with-setup", false, "only keys")
	s.expect(restore, true, "restored")
}
