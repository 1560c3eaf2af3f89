package replica

import (
	"crypto/rand"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/kv"
)

func TestRestoreNeedsSpaceForItsCompressedSize(t *testing.T) { synctest.Test(t, testRestoreSpace) }

func testRestoreSpace(t *testing.T) {
	zeros, random := make([]byte, 100<<10), make([]byte, 100<<10)
	rand.Read(random)
	for _, c := range []struct {
		name      string
		total     uint64
		value     []byte
		voterFull time.Duration
		want      error
	}{
		{"it fits as it is", 100 << 20, random, time.Hour, nil},
		{"it fits compressed", 1 << 30, zeros, 0, nil},
		{"it does not compress", 1 << 30, random, 0, kv.ErrDiskFull},
		{"the log fills a disk for a moment", 1 << 30, zeros, time.Second, nil},
		{"the sample has misled", 1 << 30, zeros, time.Hour, kv.ErrDiskFull},
	} {
		r := newAdmitter(100 << 20)
		_, err := r.admit(t.Context(), command{body: fsm.EncodeRestoreBegin(1, c.total)})
		load := fsm.NewRestoreLoad(1, 0, restoreLoadBytes)
		if err := errors.Join(err, load.Add(&kv.BackupEntry{Item: kv.Item{Key: "k", Value: c.value}})); err != nil {
			t.Fatal(err)
		}
		voter := cluster.ServerStatus{Voter: true, Answered: true, Live: true, Status: cluster.Status{Room: 100 << 20}}
		voters := []cluster.ServerStatus{voter, voter, voter}
		voters[2].DiskFull = c.voterFull > 0
		r.disks.survey(func() []cluster.ServerStatus { return voters })
		defer time.AfterFunc(c.voterFull, func() { r.disks.voterFull.Store(false) }).Stop()
		if _, err := r.admit(t.Context(), command{body: load.Command()}); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", c.name, err, c.want)
		}
	}
}
