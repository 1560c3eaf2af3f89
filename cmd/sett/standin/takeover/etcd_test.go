package takeover

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"golang.org/x/crypto/bcrypt"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/settkv/sett/snapshot/etcdfile"
	"github.com/settkv/sett/snapshot/restore/etcd"
	"github.com/settkv/sett/test/check"
)

// This file writes data directories as etcd does. The conformance tests use those of etcd itself.

const (
	clusterID = 0xc1
	leaseID   = 77
	password  = "secret"
)

// message encodes a protobuf message whose fields are numbers from 1 on, and then perhaps data.
func message(data []byte, numbers ...uint64) (b []byte) {
	for i, n := range numbers {
		b = protowire.AppendVarint(protowire.AppendTag(b, protowire.Number(i+1), protowire.VarintType), n)
	}
	if data == nil {
		return b
	}
	return protowire.AppendBytes(protowire.AppendTag(b, protowire.Number(len(numbers)+1), protowire.BytesType), data)
}

// logWriter builds the files of a log.
type logWriter struct {
	member   uint64
	checksum uint32
	names    []string
	files    [][]byte
}

func newLog(member uint64) *logWriter { return (&logWriter{member: member}).cut(0) }

// cut begins a file whose first entry has an index.
func (w *logWriter) cut(index uint64) *logWriter {
	w.names, w.files = append(w.names, fmt.Sprintf("%016x-%016x.wal", len(w.names), index)), append(w.files, nil)
	return w.record(recordChecksum, nil).record(recordMetadata, message(nil, w.member, clusterID))
}

func (w *logWriter) record(kind uint64, data []byte) *logWriter {
	w.checksum = crc32.Update(w.checksum, castagnoli, data)
	b := message(data, kind, uint64(w.checksum))
	head, padding := uint64(len(b)), -len(b)&7
	if padding > 0 {
		head |= uint64(0x80|padding) << 56
	}
	file := &w.files[len(w.files)-1]
	*file = append(append(binary.LittleEndian.AppendUint64(*file, head), b...), make([]byte, padding)...)
	return w
}

func (w *logWriter) entry(term, index uint64, request *pb.InternalRaftRequest) *logWriter {
	data, _ := proto.Marshal(request) // these messages are valid
	return w.record(recordEntry, message(data, 0, term, index))
}

func (w *logWriter) put(term, index uint64) *logWriter {
	return w.entry(term, index, &pb.InternalRaftRequest{
		Header: &pb.RequestHeader{Username: "root", AuthRevision: 1},
		Put:    &pb.PutRequest{Key: []byte(keyOf(index)), Value: []byte(valueOf(index))},
	})
}

func (w *logWriter) write(t *testing.T, dir string) (paths []string) {
	t.Helper()
	check.Must(t, os.MkdirAll(dir, 0o700))
	for i, name := range w.names {
		paths = append(paths, filepath.Join(dir, name))
		check.Must(t, os.WriteFile(paths[i], append(w.files[i], make([]byte, 4096)...), 0o600))
	}
	return paths
}

// member describes the files of a member. Entry i of its log puts key i at revision i+1.
type member struct {
	id           uint64
	members      []etcd.Member
	applied      uint64
	last         uint64
	restored     bool
	withPassword bool
	// keyless is the number of the database's last entries that put no key.
	keyless uint64
	// voters is Raft's configuration, if the database has one.
	voters []uint64
}

func keyOf(i uint64) string   { return fmt.Sprintf("/registry/%06d", i) }
func valueOf(i uint64) string { return strings.Repeat(fmt.Sprint(i, " "), 200) }

// removeEtcdFiles empties member/ but for Sett's data.
func removeEtcdFiles(t *testing.T, dir string) {
	t.Helper()
	check.Must(t, os.RemoveAll(filepath.Join(dir, "member", "snap")), os.RemoveAll(filepath.Join(dir, "member", "wal")))
}

func (m member) write(t *testing.T, dir string) {
	t.Helper()
	removeEtcdFiles(t, dir)
	check.Must(t, os.MkdirAll(filepath.Join(dir, "member", "snap"), 0o700))
	term, log := uint64(2), newLog(m.id)
	if m.restored {
		term = 1
	}
	for i := m.applied; i <= max(m.applied, m.last); i++ {
		log.put(term, i)
	}
	if m.restored {
		log.record(recordSnapshot, message(nil, m.applied, term))
	}
	log.write(t, filepath.Join(dir, "member", "wal"))
	db, err := bbolt.Open(filepath.Join(dir, "member", "snap", "db"), 0o600, &bbolt.Options{NoSync: true})
	check.Must(t, err)
	check.Must(t, db.Update(func(tx *bbolt.Tx) error { m.fill(t, tx, term); return nil }), db.Close())
}

func (m member) fill(t *testing.T, tx *bbolt.Tx, term uint64) {
	set := func(bucket, key string, value []byte) {
		b, err := tx.CreateBucketIfNotExists([]byte(bucket))
		check.Must(t, err)
		check.Must(t, b.Put([]byte(key), value))
	}
	encode := func(m proto.Message) []byte {
		b, err := proto.Marshal(m)
		check.Must(t, err)
		return b
	}
	set(etcdfile.MetaBucket, etcdfile.ConsistentIndex, binary.BigEndian.AppendUint64(nil, m.applied))
	set(etcdfile.MetaBucket, etcdfile.Term, binary.BigEndian.AppendUint64(nil, term))
	set(etcdfile.LeaseBucket, string(binary.BigEndian.AppendUint64(nil, leaseID)), message(nil, leaseID, 3600))
	if m.voters != nil {
		b, err := json.Marshal(map[string][]uint64{"voters": m.voters})
		check.Must(t, err)
		set(etcdfile.MetaBucket, etcdfile.ConfState, b)
	}
	for _, other := range m.members {
		b, err := json.Marshal(other)
		check.Must(t, err)
		set(etcdfile.MembersBucket, fmt.Sprintf("%x", other.ID), b)
	}
	for i := uint64(1); i <= m.applied-m.keyless; i++ {
		item := &mvccpb.KeyValue{Key: []byte(keyOf(i)), Value: []byte(valueOf(i)), Version: 1, CreateRevision: int64(i + 1), ModRevision: int64(i + 1)}
		if i == 1 {
			item.Lease = leaseID
		}
		set(etcdfile.KeyBucket, string(etcdfile.ChangeKey(i+1, 0)), encode(item))
	}
	if m.withPassword {
		hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
		check.Must(t, err)
		set(etcdfile.AuthBucket, etcdfile.AuthEnabled, []byte{1})
		set(etcdfile.RolesBucket, "root", encode(&authpb.Role{Name: []byte("root")}))
		set(etcdfile.UsersBucket, "root", encode(&authpb.User{Name: []byte("root"), Password: hash, Roles: []string{"root"}}))
	}
}
