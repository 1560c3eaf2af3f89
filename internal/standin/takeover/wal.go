package takeover

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

// etcd's log is a series of files called SEQUENCE-INDEX.wal. A file has frames, followed by zeros. A frame is a little-endian
// u64 and a record. The lower 56 bits are the record's length, and the next three that of its padding. A record is a protobuf
// message of a type, a checksum and data. The checksum covers the data of all records so far.
const (
	recordMetadata = 1
	recordEntry    = 2
	recordChecksum = 4 // begins a file, and continues the checksum of the file before it
	recordSnapshot = 5

	frameHeadBytes = 8
	sectorBytes    = 512
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// readRequests are the fields of etcd's InternalRaftRequest that change no key, lease, user or role: its id and header, reads,
// logins, alarms, checkpoints of leases, versions, and the attributes of members.
var readRequests = []protowire.Number{1, 100, 3, 10, 11, 1012, 1013, 1102, 1106, 1107, 1202, 1300, 1301, 1302}

// wal describes etcd's log.
type wal struct {
	cluster, member uint64
	last, lastTerm  uint64
	// lastWrite is at least the index of the last entry that changes data or members.
	lastWrite   uint64
	checksum    uint32
	hasSnapshot bool
}

// walFiles returns the files of the log in dir, in their order.
func walFiles(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	var paths []string
	for _, e := range entries {
		if _, ok := firstIndex(e.Name()); ok {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths, err
}

func firstIndex(name string) (index uint64, ok bool) {
	var sequence uint64
	_, err := fmt.Sscanf(name, "%016x-%016x.wal", &sequence, &index)
	return index, err == nil && filepath.Ext(name) == ".wal"
}

// readWAL reads the files of a log that can have entries after the index applied.
func readWAL(paths []string, applied uint64) (w wal, err error) {
	for len(paths) > 1 {
		if next, _ := firstIndex(filepath.Base(paths[1])); next > applied {
			break
		}
		paths = paths[1:]
	}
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
	case recordEntry: // it replaces the entries from its index on
		w.last, w.lastTerm = m[3].number, m[2].number
		w.lastWrite = min(w.lastWrite, w.last-1)
		if changesMembers := m[1].number != 0; changesMembers || isWrite(m[4].bytes) {
			w.lastWrite = w.last
		}
	case recordSnapshot: // one from the leader stands for entries that the log lacks
		index := m[1].number
		if w.hasSnapshot = w.hasSnapshot || index > 0; index > w.last {
			w.last, w.lastTerm, w.lastWrite = index, m[2].number, index
		}
	}
	return true
}

// isWrite reports whether a request may change data.
func isWrite(b []byte) bool {
	request, ok := parse(b)
	if _, v2 := request[2]; v2 { // with such requests etcd 3.5 publishes versions and the attributes of members
		return false
	}
	for number := range request {
		ok = ok && slices.Contains(readRequests, number)
	}
	return !ok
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
