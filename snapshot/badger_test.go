package snapshot

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/pb"

	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
)

// endBytes is the length of the end marker and the end record.
const endBytes = 61

func openBadger(t *testing.T, dir string) *badger.DB {
	t.Helper()
	db, err := badger.OpenManaged(badger.DefaultOptions(dir).WithLogger(nil).WithMaxTableSize(8 << 20).
		WithSyncWrites(false).WithCompactL0OnClose(false))
	check.Must(t, err)
	t.Cleanup(func() { check.Must(t, db.Close()) })
	return db
}

func commitAt(t *testing.T, db *badger.DB, version uint64, e *badger.Entry) {
	t.Helper()
	txn := db.NewTransactionAt(version, true)
	if e.Value == nil {
		check.Must(t, txn.Delete(e.Key))
	} else {
		check.Must(t, txn.SetEntry(e))
	}
	check.Must(t, txn.CommitAt(version, nil))
}

func backupOf(t *testing.T, db *badger.DB) []byte {
	t.Helper()
	var body bytes.Buffer
	stream := db.NewStreamAt(math.MaxUint64)
	stream.NumGo = 1
	_, err := stream.Backup(&body, 0)
	check.Must(t, err)
	return body.Bytes()
}

// recordsIn returns the newest value of each key, as Badger reads it.
func recordsIn(t *testing.T, db *badger.DB) (list recordList) {
	t.Helper()
	txn := db.NewTransactionAt(math.MaxUint64, false)
	defer txn.Discard()
	it := txn.NewIterator(badger.DefaultIteratorOptions)
	defer it.Close()
	for it.Rewind(); it.Valid(); it.Next() {
		value, err := it.Item().ValueCopy(nil)
		check.Must(t, err)
		list = append(list, cloneRecord(engine.Record{Key: it.Item().Key(), Value: value}))
	}
	return list
}

func backupKV(key string, version uint64) *pb.KV {
	return &pb.KV{Key: []byte(key), Version: version, UserMeta: []byte{0}, Meta: []byte{0}, StreamId: 1}
}

func frameOf(t testing.TB, records ...*pb.KV) []byte {
	list, err := (&pb.KVList{Kv: records}).Marshal()
	check.Must(t, err)
	return append(binary.LittleEndian.AppendUint64(nil, uint64(len(list))), list...)
}

// enclose puts a header and an end record around an unchanged body.
func enclose(t testing.TB, h Header, body []byte) []byte {
	le, keys := binary.LittleEndian, 0
	for frames := (codec.Decoder{Buf: body}); len(frames.Buf) > 0; {
		var list pb.KVList
		check.Must(t, list.Unmarshal(frames.Take(frames.Little64())))
		keys += len(list.Kv)
	}
	empty := frameStream(t, h)
	stream := append(empty[:len(empty)-endBytes], body...)
	hash := sha256.Sum256(stream)
	end := slices.Concat(le.AppendUint64(nil, uint64(keys)), le.AppendUint64(nil, uint64(len(body))), hash[:], []byte{1})
	end = le.AppendUint32(end, crc32.Checksum(end, crc32.MakeTable(crc32.Castagnoli)))
	return append(le.AppendUint64(stream, math.MaxUint64), end...)
}

// installBody installs a snapshot with the given body, and switches to it.
func (m *machine) installBody(body []byte) error {
	h := Header{Label: m.label(100)}
	h.Size = uint64(len(frameStream(m.t, h)) + len(body))
	meta, err := metaOf("x", h)
	check.Must(m.t, err)
	id, err := receive(m.store, meta, bytes.NewReader(enclose(m.t, h, body)))
	if err == nil {
		_, err = restore(m.store, id)
	}
	return err
}

// changedMachine returns a machine with several frames of data, and with overwritten and deleted keys.
func changedMachine(t *testing.T) *machine {
	m := startMachine(t, nil)
	m.put(strings.Repeat("v", engine.MaxValueBytes), strings.Fields("a b c d f g h i")...)
	m.put("second", "a", "\xff\x00")
	m.put("", "b")
	return m
}

func TestBadgerLoadsTheBodyOfASnapshot(t *testing.T) {
	m := changedMachine(t)
	check.Must(t, m.takeSnapshot())
	_, stream := m.stream()
	_, sum, err := readRecords(bytes.NewReader(stream))
	check.Must(t, err)
	db, end := openBadger(t, t.TempDir()), sum.Bytes-endBytes
	check.Must(t, db.Load(bytes.NewReader(stream[end-sum.BodyBytes:end]), 16))
	check.Must(t, sameContent(recordsIn(t, db), m.model(m.revision)))
}

func TestInstallTakesBackupOfADataStore(t *testing.T) {
	leader, follower := changedMachine(t), startMachine(t, nil)
	dir := leader.store.engineConfig(leader.store.generation().dir).Dir
	check.Must(t, leader.store.Engine().Compact(t.Context()), leader.store.Close())
	body := backupOf(t, openBadger(t, dir))
	err := follower.installBody(bytes.Replace(body, []byte("second"), []byte("sekond"), 1))
	if !errors.Is(err, kv.ErrCorruption) {
		t.Errorf("a value that differs from its checksum: %v", err)
	}
	check.Must(t, follower.installBody(body))
	check.Must(t, sameContent(contentOf(t, follower.store), leader.model(leader.revision)))
}

// The backup has older versions, deletions, values from the value log, and a frame above the limit of a Writer.
func TestInstallTakesBackupOfPlainBadger(t *testing.T) {
	db := openBadger(t, t.TempDir())
	for i := range 60 {
		e := badger.NewEntry(fmt.Appendf(nil, "k%02d", i%20), bytes.Repeat([]byte{byte(i)}, 200<<10))
		switch {
		case i%7 == 3:
			e.Value = nil
		case i%11 == 0:
			e.Value = []byte{}
		}
		commitAt(t, db, uint64(i+1), e)
	}
	commitAt(t, db, 1, badger.NewEntry([]byte("discards"), []byte("v")).WithDiscard())
	body := backupOf(t, db)
	if n := binary.LittleEndian.Uint64(body); n <= uint64(streamFormat.MaxFrameBytes) {
		t.Fatalf("the first frame has only %d bytes", n)
	}
	m := startMachine(t, nil)
	check.Must(t, m.installBody(body))
	check.Must(t, sameContent(contentOf(t, m.store), recordsIn(t, db)))
}

func TestInstallRefusesBackupThatItCannotKeep(t *testing.T) {
	backupWith := func(e *badger.Entry) []byte {
		db := openBadger(t, t.TempDir())
		commitAt(t, db, 1, e)
		return backupOf(t, db)
	}
	entry := func(size int) *badger.Entry { return badger.NewEntry([]byte("k"), make([]byte, size)) }
	m := changedMachine(t)
	for cause, body := range map[string][]byte{
		"an expiry time":   backupWith(entry(1).WithTTL(time.Hour)),
		"user metadata":    backupWith(entry(1).WithMeta(7)),
		"is longer than":   backupWith(entry(engine.MaxValueBytes + 1)),
		"is out of bounds": backupWith(entry(streamFormat.MaxFrameBytes)),
		"a merge operand":  frameOf(t, &pb.KV{Key: []byte("k"), Version: 1, Meta: []byte{8}}),
		"NumGo":            frameOf(t, backupKV("b", 1), backupKV("a", 1)),
		"out of order":     frameOf(t, backupKV("a", 1), backupKV("a", 2)),
	} {
		if err := m.installBody(body); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%v, want an error with %q", err, cause)
		}
		check.Must(t, sameContent(contentOf(t, m.store), m.model(m.revision)))
	}
}

func TestLongFrameIsReadInBoundedMemory(t *testing.T) {
	var records []*pb.KV
	value := make([]byte, 100<<10)
	for i := range 300 {
		records = append(records, backupKV(fmt.Sprintf("k%03d", i), 1))
		records[i].Value = value
	}
	stream := enclose(t, Header{Label: sampleLabel()}, frameOf(t, records...))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	d, err := newDecoder(bytes.NewReader(stream))
	for err == nil {
		_, err = d.next()
	}
	runtime.ReadMemStats(&after)
	if spent := after.TotalAlloc - before.TotalAlloc; !errors.Is(err, io.EOF) || spent >= uint64(len(stream)) {
		t.Errorf("allocated %d bytes for a stream of %d: %v", spent, len(stream), err)
	}
	if _, _, err := readRecords(bytes.NewReader(stream[:1<<20])); !errors.Is(err, kv.ErrCorruption) {
		t.Errorf("a stream that ends within the frame: %v", err)
	}
}
