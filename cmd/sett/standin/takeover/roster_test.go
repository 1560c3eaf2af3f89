package takeover

import (
	"fmt"
	"hash/crc32"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/settkv/sett/snapshot/restore/etcd"
	"github.com/settkv/sett/test/check"
)

func TestMembersAreThoseOfRaft(t *testing.T) {
	cfg := Config{Name: "m1", Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)}
	member{id: 1, applied: 7, members: []etcd.Member{{ID: 1}, {ID: 3, Name: "m3"}, {ID: 99}}}.write(t, cfg.Dir)
	const attributes = `{"Children":{"raftAttributes":{"Value":"{\"peerURLs\":[\"%s\"]}"}}}`
	store := fmt.Appendf(nil, `{"Root":{"Children":{"0":{"Children":{"removed_members":{"Children":{"9":{}}},
		"members":{"Children":{"1":`+attributes+`,"2":`+attributes+`}}}}}}}`, "a", "b")
	snapshot := protowire.AppendBytes(protowire.AppendTag(message(store), 2, protowire.BytesType), message(nil, 0, 5, 2))
	sum := uint64(crc32.Checksum(snapshot, castagnoli))
	dir := filepath.Join(cfg.Dir, "member")
	check.Must(t, os.WriteFile(filepath.Join(dir, "snap", "1.snap"), message(snapshot, sum), 0o600),
		os.WriteFile(filepath.Join(dir, "snap", "2.snap"), []byte("corrupt"), 0o600))

	log, index := newLog(1), uint64(4)
	change := func(kind, id uint64, fields string) {
		index++
		context := fmt.Appendf(nil, `{"id":%d%s}`, id, fields)
		log.record(recordEntry, message(message(context, 0, kind, id), 1, 2, index))
	}
	change(addVoter, 8, "") // the snapshot has its effect
	change(removeMember, 2, "")
	change(addLearner, 3, `,"peerURLs":["b"],"isLearner":true`)
	change(addLearner, 4, `,"isLearner":true`) // etcd rejects this one and the next three
	change(addVoter, 5, `,"peerURLs":["a"]`)
	change(addVoter, 9, "")
	change(updateMember, 6, "")
	change(addVoter, 3, `,"isPromote":true`)
	change(updateMember, 1, `,"peerURLs":["c"]`)
	change(addVoter, 7, "")
	log.entry(3, index, nil).write(t, filepath.Join(dir, "wal")) // a new leader replaces the last change

	got, err := Open(t.Context(), cfg)
	check.Must(t, err)
	if want := "[{1 m1 [c] false} {3 m3 [b] false}]"; fmt.Sprint(got.Members) != want {
		t.Errorf("the members are %v, want %s", got.Members, want)
	}
}
