package badgerkit

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"reflect"
	"slices"
	"unsafe"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/pb"
	"github.com/dgraph-io/badger/v2/y"
	"golang.org/x/net/trace"
)

// headKey is the key under which Badger stores where a replay begins. Only files before that place may be collected.
const headKey = "!badger!head"

// Collect is DB.RunValueLogGC for a database that is written with SyncWrites and has values that are only in its value
// log. It must not be called concurrently. It does not hold up writes.
//
// Badger takes a corrupt entry for the end of its file, and the keys of a corrupt block for deleted. It then deletes
// the file with its live values. Collect verifies the file and the blocks of its keys before Badger reads them, and
// again before Badger deletes anything. After an error that matches ErrCorrupt, no value is lost that was intact.
func (t *Tree) Collect(discardRatio float64) error { return t.collect(discardRatio, func() {}) }

// collect calls rewritten when Badger has read a file and is about to delete it.
func (t *Tree) collect(discardRatio float64, rewritten func()) error {
	in := t.open.Load()
	stored, found, err := in.fromTables(y.KeyWithTs([]byte(headKey), math.MaxUint64), nil)
	if err != nil {
		return t.failed(err)
	}
	var head valuePointer
	if found {
		if _, err := binary.Decode(stored.Value, binary.NativeEndian, &head); err != nil {
			return err
		}
	}
	vlog := reflect.ValueOf(in.db).Elem().FieldByName("vlog")
	for _, file := range slices.Compact(pickLog(vlog.Addr().UnsafePointer(), head, tracer{})) {
		r := rewrite{tree: t, vlog: vlog, file: reflect.NewAt(vlog.FieldByName("filesMap").Type().Elem().Elem(), file).Elem()}
		if err := r.run(discardRatio, rewritten); !errors.Is(err, badger.ErrNoRewrite) {
			return err
		}
	}
	return badger.ErrNoRewrite
}

// rewrite is the collection of one value-log file.
type rewrite struct {
	tree       *Tree
	vlog, file reflect.Value // Badger's valueLog and logFile
}

// Badger traces these messages, with no lock held, right before it deletes a file, and before it deletes the keys of the
// values that it had moved to that file.
const (
	removalMessage  = "Removing fid: %d"
	moveKeysMessage = "Number of invalid move keys found: %d"
)

func (r rewrite) run(discardRatio float64, rewritten func()) (err error) {
	defer CatchPanic(&err)
	verify := func(check func() error) {
		if err := check(); err != nil {
			panic(abortError{r.tree.failed(err)})
		}
	}
	gate := tracer{traced: func(format string) {
		switch format {
		case removalMessage:
			rewritten()
			verify(r.tree.syncErr)
			verify(r.verifyFile)
		case moveKeysMessage:
			verify(func() error { return r.verifyBlocks(nil, nil) })
		}
	}}
	verify(r.verifyFile)
	vlog := r.vlog.Addr().UnsafePointer()
	if err := doRunGC(vlog, r.file.Addr().UnsafePointer(), discardRatio, gate); err != nil {
		return err
	}
	return deleteMoveKeysFor(vlog, *field[uint32](r.file, "fid"), gate)
}

// verifyFile verifies all entries of the file, and the blocks in which Badger looks them up.
func (r rewrite) verifyFile() error {
	var first, last []byte
	check := logCheck{synced: true, visit: func(key []byte) {
		key = bytes.TrimPrefix(y.ParseKey(key), []byte(movePrefix))
		if bytes.HasPrefix(key, []byte(ownPrefix)) {
			return
		}
		if first == nil || bytes.Compare(key, first) < 0 {
			first = append(first[:0], key...)
		}
		if bytes.Compare(key, last) > 0 {
			last = append(last[:0], key...)
		}
	}}
	if key := *field[*pb.DataKey](r.file, "dataKey"); key != nil {
		check.keys = map[uint64]*pb.DataKey{key.KeyId: key}
	}
	if _, err := checkLogFile(*field[string](r.file, "path"), check); err != nil {
		return err
	}
	return r.verifyBlocks(first, last)
}

// verifyBlocks verifies the blocks with Badger's own keys, and with the keys from first to last unless first is nil. A
// table that is replaced while Badger reads it is verified by its compaction.
func (r rewrite) verifyBlocks(first, last []byte) error {
	in := r.tree.open.Load()
	pinned := in.pinAll()
	defer unpin(pinned)
	return in.eachLive(pinned, func(t *liveTable) error {
		err := t.verifyWithIndex(blocksOf(t.blocks, []byte(ownPrefix), []byte(ownPrefix+"\xff")))
		if err != nil || first == nil {
			return err
		}
		return t.verify(t.file, blocksOf(t.blocks, first, last))
	})
}

// tracer passes the messages of a collection to traced, unless that is nil. It has only the methods that Badger calls.
type tracer struct {
	trace.Trace
	traced func(format string)
}

func (t tracer) LazyPrintf(format string, _ ...any) {
	if t.traced != nil {
		t.traced(format)
	}
}

func (tracer) SetError() {}

// valuePointer has the fields of Badger's type of that name.
type valuePointer struct{ Fid, Len, Offset uint32 }

// These are the steps of DB.RunValueLogGC, which does not tell which file it collects.

//go:linkname pickLog github.com/dgraph-io/badger/v2.(*valueLog).pickLog
func pickLog(vlog unsafe.Pointer, head valuePointer, tr trace.Trace) (files []unsafe.Pointer)

//go:linkname doRunGC github.com/dgraph-io/badger/v2.(*valueLog).doRunGC
func doRunGC(vlog, file unsafe.Pointer, discardRatio float64, tr trace.Trace) error

//go:linkname deleteMoveKeysFor github.com/dgraph-io/badger/v2.(*valueLog).deleteMoveKeysFor
func deleteMoveKeysFor(vlog unsafe.Pointer, fid uint32, tr trace.Trace) error
