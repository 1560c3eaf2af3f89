package takeover

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/settkv/sett/cmd/sett/standin/datadir"
)

// etcd's log is a series of files called SEQUENCE-INDEX.wal. A file has frames, followed by zeros. A frame is a little-endian
// u64 and a record. The lower 56 bits are the record's length, and the next three that of its padding. A record is a protobuf
// message of a type, a checksum and data. The checksum covers the data of all records so far.
const (
	recordMetadata = 1
	recordEntry    = 2
	recordState    = 3
	recordChecksum = 4 // begins a file, and continues the checksum of the file before it
	recordSnapshot = 5

	frameHeadBytes = 8
	sectorBytes    = 512
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// maxTailBytes bounds the memory for the entries after the database.
const maxTailBytes = 256 << 20

// position is that of an entry in etcd's log.
type position struct{ term, index uint64 }

// compare orders the ends of two logs as Raft's election does.
func (p position) compare(q position) int {
	return cmp.Or(cmp.Compare(p.term, q.term), cmp.Compare(p.index, q.index))
}

type entry struct {
	position
	data []byte
}

// wal describes etcd's log.
type wal struct {
	cluster, member uint64
	// The files have all entries after from, up to last.
	from, last, lastTerm uint64
	// stored is the last entry in the database. Its term is 0 if the files don't tell.
	stored position
	// tail has the entries that follow stored without a gap. A change of members has no data there.
	tail      []entry
	tailBytes int
	// changes has the changes of members.
	changes     []entry
	checksum    uint32
	hasSnapshot bool
	voted       bool // for another member
}

// walFiles returns the files of the log in dir, in their order.
func walFiles(dir string) ([]string, error) {
	paths, err := datadir.Logs(dir)
	return slices.DeleteFunc(paths, func(path string) bool {
		_, ok := firstIndex(path)
		return !ok
	}), err
}

func firstIndex(path string) (index uint64, ok bool) {
	var sequence uint64
	_, err := fmt.Sscanf(filepath.Base(path), "%016x-%016x.wal", &sequence, &index)
	return index, err == nil
}

// filesFrom returns the files of a log that can have the entries from an index on.
func filesFrom(paths []string, index uint64) []string {
	for len(paths) > 1 {
		if next, _ := firstIndex(paths[1]); next > index {
			break
		}
		paths = paths[1:]
	}
	return paths
}

// readWAL reads files of a log whose database ends at the index stored.
func readWAL(paths []string, stored uint64) (w wal, err error) {
	w.stored.index = stored
	for i, path := range paths {
		if err := w.readFile(path, i == len(paths)-1); err != nil {
			return w, fmt.Errorf("read %s: %w", path, err)
		}
	}
	if w.cluster == 0 || w.member == 0 {
		return w, fmt.Errorf("%s names no member", paths[0])
	}
	return w, nil
}

// readFile reads one file. The last file may end in a record that was being written, and that etcd has never acknowledged.
func (w *wal) readFile(path string, last bool) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	in := bufio.NewReaderSize(f, 1<<20)
	var frame []byte
	for at := int64(0); at+frameHeadBytes <= info.Size(); at += int64(len(frame)) {
		var head uint64
		if err := binary.Read(in, binary.LittleEndian, &head); err != nil || head == 0 {
			return err
		}
		at += frameHeadBytes
		size, padding := int64(head&(1<<56-1)), int64(head>>56&7)
		if size+padding > info.Size()-at {
			// A write can be cut off only where it extends the file, and no request is as big as a whole file.
			if last && size < info.Size() {
				return nil
			}
			return fmt.Errorf("the record at byte %d is longer than the file", at)
		}
		frame = slices.Grow(frame[:0], int(size+padding))[:size+padding]
		if _, err := io.ReadFull(in, frame); err != nil {
			return err
		}
		if !w.take(frame[:size]) {
			if last && isTorn(frame, at) {
				return nil
			}
			return fmt.Errorf("the record at byte %d is corrupt", at)
		}
	}
	return nil
}

// isTorn reports whether a frame at a position in its file has a sector that was never written.
func isTorn(frame []byte, at int64) bool {
	for len(frame) > 0 {
		n := min(len(frame), int(sectorBytes-at%sectorBytes))
		if len(bytes.Trim(frame[:n], "\x00")) == 0 {
			return true
		}
		frame, at = frame[n:], at+int64(n)
	}
	return false
}

// take adds a record, and reports whether it is intact.
func (w *wal) take(b []byte) bool {
	record, ok := parse(b)
	if !ok {
		return false
	}
	kind, checksum, data := record[1].number, uint32(record[2].number), record[3].bytes
	if kind == recordChecksum && w.checksum == 0 {
		w.checksum = checksum
	}
	m, ok := parse(data)
	if !ok || kind == 0 || checksum != crc32.Update(w.checksum, castagnoli, data) {
		return false
	}
	w.checksum = checksum
	switch kind {
	case recordMetadata:
		w.member, w.cluster = m[1].number, m[2].number
	case recordState:
		w.voted = w.voted || m[2].number != 0 && m[2].number != w.member
	case recordEntry:
		at, request := position{m[2].number, m[3].number}, m[4].bytes
		if at.index > w.last+1 || at.index <= w.from {
			w.from = at.index - 1
		}
		w.endAt(at)
		if m[1].number != 0 {
			w.changes, request = append(w.changes, entry{at, bytes.Clone(request)}), nil
		}
		if at.index == w.stored.index+uint64(len(w.tail))+1 && w.tailBytes+len(request) <= maxTailBytes {
			w.tail = append(w.tail, entry{at, bytes.Clone(request)})
			w.tailBytes += len(request)
		}
	case recordSnapshot:
		at := position{m[2].number, m[1].number}
		w.hasSnapshot = w.hasSnapshot || at.index > 0
		if at.index > w.last || at.term > w.lastTerm { // one from the leader replaces the whole log
			w.tail, w.changes = nil, nil
			w.from, w.tailBytes = at.index, 0
			w.endAt(at)
		}
	}
	return true
}

// endAt makes a position the end of the log, and drops the entries from its index on.
func (w *wal) endAt(at position) {
	w.last, w.lastTerm = at.index, at.term
	if at.index == w.stored.index {
		w.stored = at
	}
	for n := len(w.tail) - 1; n >= 0 && w.tail[n].index >= at.index; n-- {
		w.tailBytes -= len(w.tail[n].data)
		w.tail = w.tail[:n]
	}
	w.changes = slices.DeleteFunc(w.changes, func(e entry) bool { return e.index >= at.index })
}

// requests decodes the tail. If the requests end before the log does, it returns them together with the cause.
func (w *wal) requests() (list []*pb.InternalRaftRequest, err error) {
	for _, e := range w.tail {
		r := &pb.InternalRaftRequest{}
		fields, _ := parse(e.data) // Unmarshal reports a corrupt one
		// With requests of the v2 API, etcd 3.4 and 3.5 publish versions and the attributes of members.
		if _, v2 := fields[2]; !v2 {
			if err := proto.Unmarshal(e.data, r); err != nil {
				return list, err
			}
		}
		list = append(list, r)
	}
	switch {
	case w.from > w.stored.index:
		return list, errors.New("etcd was installing a snapshot, or files of its log are missing")
	case w.stored.index+uint64(len(list)) < w.last:
		return list, fmt.Errorf("the log has more than %d MiB after the database", maxTailBytes>>20)
	}
	return list, nil
}

// field is the value of a protobuf field.
type field struct {
	number uint64
	bytes  []byte
}

// parse splits a protobuf message into its fields. The definitions of these messages are part of etcd's server.
func parse(b []byte) (fields map[protowire.Number]field, ok bool) {
	fields = map[protowire.Number]field{}
	for len(b) > 0 {
		number, kind, n := protowire.ConsumeTag(b)
		if n < 0 {
			return nil, false
		}
		var f field
		switch b = b[n:]; kind {
		case protowire.VarintType:
			f.number, n = protowire.ConsumeVarint(b)
		case protowire.BytesType:
			f.bytes, n = protowire.ConsumeBytes(b)
		default:
			n = protowire.ConsumeFieldValue(number, kind, b)
		}
		if n < 0 {
			return nil, false
		}
		fields[number], b = f, b[n:]
	}
	return fields, true
}
