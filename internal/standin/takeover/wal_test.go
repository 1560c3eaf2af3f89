package takeover

import (
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/settkv/sett/internal/testing/check"
)

func TestLogEndsAndLastWrite(t *testing.T) {
	login := &pb.InternalRaftRequest{ID: 1, Header: &pb.RequestHeader{ID: 1}, Authenticate: &pb.InternalAuthenticateRequest{Name: "a"}}
	torn := newLog(1).put(2, 5).put(2, 6)
	clear(torn.files[0][len(torn.files[0])-1200:])
	for name, c := range map[string]struct {
		log                       *logWriter
		last, lastTerm, lastWrite uint64
	}{
		"a write":                   {newLog(1).put(2, 5), 5, 2, 5},
		"an election and a login":   {newLog(1).put(2, 5).entry(3, 6, nil).entry(3, 7, login), 7, 3, 5},
		"a new user":                {newLog(1).entry(2, 5, &pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: "a"}}), 5, 2, 5},
		"a change of the members":   {newLog(1).record(recordEntry, message(nil, 1, 2, 5)), 5, 2, 5},
		"replaced writes":           {newLog(1).put(2, 5).put(2, 6).put(2, 7).entry(3, 6, nil), 6, 3, 5},
		"a snapshot of the leader":  {newLog(1).put(2, 5).record(recordSnapshot, message(nil, 900, 4)), 900, 4, 900},
		"a snapshot of its own":     {newLog(1).put(2, 5).entry(3, 6, nil).record(recordSnapshot, message(nil, 5, 2)), 6, 3, 5},
		"several files":             {newLog(1).put(2, 1).cut(2).put(2, 5).put(2, 6).cut(7).entry(3, 7, nil), 7, 3, 6},
		"a record that was cut off": {torn, 5, 2, 5},
	} {
		w, err := readWAL(c.log.write(t, t.TempDir()), 5)
		check.Must(t, err)
		if w.last != c.last || w.lastTerm != c.lastTerm || w.lastWrite != c.lastWrite || w.cluster != clusterID || w.member != 1 {
			t.Errorf("%s: got %+v, want the end %d in term %d, and the last write %d", name, w, c.last, c.lastTerm, c.lastWrite)
		}
	}
}

func TestCorruptLogIsAnError(t *testing.T) {
	for name, damage := range map[string]func(files [][]byte){
		"a bit in the last file":          func(files [][]byte) { files[1][500] ^= 1 },
		"a length":                        func(files [][]byte) { files[1][5] ^= 1 },
		"zeros in a file before the last": func(files [][]byte) { clear(files[0][500:1600]) },
	} {
		log := newLog(1).put(2, 5).put(2, 6).cut(7).put(2, 7).put(2, 8)
		damage(log.files)
		if w, err := readWAL(log.write(t, t.TempDir()), 5); err == nil || !strings.Contains(err.Error(), ".wal: the record at byte") {
			t.Errorf("%s: got %+v, %v", name, w, err)
		}
	}
}
