//go:build linux

package takeover

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

func TestCopyOfMemberHasTheData(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := newStandIns(t, 1)
	s.write(0, member{applied: 10})
	s.start(0)
	s.expect(0, 10)
	_, err := s.client(0, "").Put(s.context(), keyOf(11), valueOf(11))
	check.Must(t, err, s.running[0].Stop())
	original, restored := s.dirs[0], t.TempDir()
	check.Must(t, os.CopyFS(filepath.Join(restored, "member"), os.DirFS(filepath.Join(original, "member"))))
	s.dirs[0] = restored
	s.start(0)
	s.expect(0, 11)
	expectFence(t, restored, wholeFence)
	check.Must(t, s.running[0].Stop(), os.RemoveAll(filepath.Join(restored, "member")))
	s.start(0)
	s.expectExit(s.running[0], "its data is gone")
}
