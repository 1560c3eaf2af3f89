package etcd

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/etcdfile"
)

const testPageBytes = 4096

// deletion returns a change that deletes a key. Its version is 0.
func deletion(key string, rev int64) *mvccpb.KeyValue { return item(key, "", 0, rev, 0) }

func revisionKey(rev int64, sub int) []byte {
	return binary.BigEndian.AppendUint64(append(binary.BigEndian.AppendUint64(nil, uint64(rev)), '_'), uint64(sub))
}

// boltFile returns a bbolt file with buckets.
func boltFile(t *testing.T, buckets map[string]map[string][]byte) []byte {
	t.Helper()
	path := filepath.Join(t.TempDir(), "db")
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true, PageSize: testPageBytes})
	must(t, err)
	var out bytes.Buffer
	must(t, db.Update(func(tx *bbolt.Tx) error {
		for name, entries := range buckets {
			b, err := tx.CreateBucket([]byte(name))
			must(t, err)
			for k, v := range entries {
				must(t, b.Put([]byte(k), v))
			}
		}
		return nil
	}))
	must(t, errors.Join(db.View(func(tx *bbolt.Tx) error { _, err := tx.WriteTo(&out); return err }), db.Close()))
	return out.Bytes()
}

// dbFile returns a member's file with the changes, the leases 7 of 60 s and 8 of 100 s, and a compaction at a revision.
func dbFile(t *testing.T, compacted int64, changes ...*mvccpb.KeyValue) []byte {
	t.Helper()
	keys := map[string][]byte{}
	for i, c := range changes {
		k := revisionKey(c.ModRevision, i)
		if c.Version == 0 {
			k, c = append(k, 't'), &mvccpb.KeyValue{Key: c.Key}
		}
		v, err := proto.Marshal(c)
		must(t, err)
		keys[string(k)] = v
	}
	return boltFile(t, map[string]map[string][]byte{
		"key": keys, "meta": {"finishedCompactRev": revisionKey(compacted, 0)},
		// The fields are the id, the granted time and, in the second lease, the time that is left.
		"lease": {"\x00\x00\x00\x00\x00\x00\x00\x07": {8, 7, 16, 60}, "\x00\x00\x00\x00\x00\x00\x00\x08": {8, 8, 16, 100, 24, 5}},
	})
}

func withHash(db []byte) []byte {
	sum := sha256.Sum256(db)
	return slices.Concat(db, sum[:])
}

func openFile(t *testing.T, content []byte) (*Source, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "snapshot.db")
	must(t, os.WriteFile(path, content, 0o400))
	return Open(t.Context(), path, limits)
}

func TestFileHasTheLastChangeOfEachKey(t *testing.T) {
	tmp, tooLong := t.TempDir(), strings.Repeat("k", 100_000)
	t.Setenv("TMPDIR", tmp)
	changes := []*mvccpb.KeyValue{item("z", "old", 2, 2, 1), item("gone", "", 3, 3, 1), item("again", "old", 3, 3, 1)}
	for i := range int64(12) { // these fill more than one commit of the index
		changes = append(changes, item(fmt.Sprint(tooLong, i), "", 4, 4, 1))
	}
	for i := range 12 * 3 {
		changes = append(changes, deletion(fmt.Sprint(tooLong, i), 5))
	}
	db := dbFile(t, 2, append(changes, deletion("again", 5), item("z", "new", 2, 6, 2), item("again", "new", 7, 7, 1),
		leased("\x00\xff", 8, 7), leased("lost lease", 8, 99), deletion("gone", 9))...)
	for _, content := range [][]byte{db, withHash(db)} {
		s, err := openFile(t, content)
		wantEntries(t, s, err, `"\x00\xff"= 8 8 v1 lease 7 1m0s`, `"again"=new 7 7 v1`, `"lost lease"= 8 8 v1`, `"z"=new 2 6 v2`, `""= 0 0 v0 lease 8 1m40s`, "revision 9")
	}
	if left, err := filepath.Glob(filepath.Join(tmp, "sett-*")); err != nil || len(left) > 0 {
		t.Errorf("temporary files are left: %v, %v", left, err)
	}
}

func TestFileKeepsTheRevisionOfACompactedDeletion(t *testing.T) {
	t.Parallel()
	s, err := openFile(t, dbFile(t, 40, leased("a", 2, 7), leased("b", 3, 8)))
	wantEntries(t, s, err, `"a"= 2 2 v1 lease 7 1m0s`, `"b"= 3 3 v1 lease 8 1m40s`, "revision 40")
}

func TestFileOfABumpedRestoreIsRead(t *testing.T) {
	t.Parallel()
	change, err := proto.Marshal(item("a", "v", 2, 2, 1))
	must(t, err)
	s, err := openFile(t, boltFile(t, map[string]map[string][]byte{
		"key": {string(revisionKey(2, 0)): change, string(revisionKey(1002, 0)): {}}, "meta": {},
	}))
	wantEntries(t, s, err, `"a"=v 2 2 v1`, "revision 1002")
}

func TestDescribeReadsPositionAndMembers(t *testing.T) {
	t.Parallel()
	describe := func(member string) (Description, error) {
		path := filepath.Join(t.TempDir(), "db")
		must(t, os.WriteFile(path, boltFile(t, map[string]map[string][]byte{
			"key":     {string(revisionKey(5, 0)): {}, string(revisionKey(9, 0)) + "t": {}},
			"meta":    {"consistent_index": binary.BigEndian.AppendUint64(nil, 70), "term": binary.BigEndian.AppendUint64(nil, 3)},
			"members": {"ffffffffffffffff": []byte(member)},
		}), 0o400))
		return Describe(t.Context(), path)
	}
	d, err := describe(`{"id":18446744073709551615,"peerURLs":["http://a:2380"],"isLearner":true,"name":"a"}`)
	const want = "70 3 9 [{18446744073709551615 a [http://a:2380] true}]"
	if err != nil || fmt.Sprint(d.ConsistentIndex, d.Term, d.Revision, d.Members) != want {
		t.Errorf("got %v, %v, want %s", d, err, want)
	}
	if _, err := describe(`{"id":`); err == nil || !strings.Contains(err.Error(), "a member can't be decoded") {
		t.Errorf("a corrupt member gives %v", err)
	}
}

func TestWrongFilesAreRejected(t *testing.T) {
	t.Parallel()
	var changes []*mvccpb.KeyValue
	for i := range int64(20) {
		changes = append(changes, item(fmt.Sprint("key", i), strings.Repeat("v", 1000), i+2, i+2, 1))
	}
	db := dbFile(t, 1, changes...)
	flipped, overwritten := withHash(db), slices.Clone(db)
	at := bytes.Index(db, []byte("key7"))
	flipped[at+100] ^= 1
	copy(overwritten[at/testPageBytes*testPageBytes+etcdfile.PageHeadBytes:], bytes.Repeat([]byte{0x7f}, 100))
	cyclic := slices.Clone(db)
	for page := range slices.Chunk(cyclic, testPageBytes) {
		if page[8] == etcdfile.BranchPage {
			copy(page[etcdfile.PageHeadBytes+8:], page[:8]) // it becomes its own first child
		}
	}
	for _, c := range []struct {
		want    string
		content []byte
	}{
		{"not a snapshot of etcd", nil},
		{"not a snapshot of etcd", []byte(`{"header":{"revision":5},"kvs":[]}`)},
		{"not one of etcd", boltFile(t, map[string]map[string][]byte{"logs": {}})},
		{"does not match its SHA-256", flipped},
		{"no snapshot has", withHash(db)[:len(db)+31]},
		{fmt.Sprintf("it has %d of %d bytes", len(db)-testPageBytes, len(db)), db[:len(db)-testPageBytes]},
		{"truncated or corrupt", db[:sectorBytes]},
		{"a page can't be read", overwritten},
		{"form a cycle", cyclic},
		{"has version 1 and the revisions 5 and 3", dbFile(t, 1, item("a", "", 5, 3, 1))},
		{"sett settings set max-key-bytes 101", dbFile(t, 1, item(strings.Repeat("k", 101), "", 2, 2, 1))},
		{"delete the key in etcd", dbFile(t, 1, item(strings.Repeat("k", kv.MaxKeyBytesBound+1), "", 2, 2, 1))},
	} {
		s, err := openFile(t, c.content)
		wantError(t, s, err, c.want)
	}
	s, err := Open(t.Context(), t.TempDir(), limits)
	wantError(t, s, err, "member/snap/db")
}
