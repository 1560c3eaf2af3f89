package snapshot

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"time"

	"github.com/settkv/sett/internal/base/files"
	"github.com/settkv/sett/kv"
)

// Label describes exactly the content of a database. It is both the label of a Raft snapshot on disk and the header of
// a stream.
type Label struct {
	// Index and Term are those of the last Raft entry whose effects are included.
	Index uint64
	Term  uint64
	// Configuration is the Raft configuration in force at Index, in raft's encoding. ConfigurationIndex is the entry
	// that set it.
	Configuration      []byte
	ConfigurationIndex uint64
	// Applied is the newest entry that the database itself has recorded as applied. It is lower than Index if the state
	// machine did not receive the entries in between. A database that has recorded a lower one has lost data.
	Applied uint64
	// Revision is the store's revision.
	Revision uint64
	// State is the replicated state that is kept outside the database. This package does not interpret it.
	State []byte
	// ClusterID and ServerID identify the origin of the database.
	ClusterID string
	ServerID  string
	// Time is when the label was made, stored in nanoseconds. It is informative.
	Time time.Time
}

const (
	labelMagic   = "SETTLABL"
	labelVersion = 1
	labelName    = "label"
	// labelPreludeBytes is magic, version and payload length.
	labelPreludeBytes = 8 + 4 + 4

	// maxStateBytes bounds Label.State, which contains the staged chunks of big commands.
	maxStateBytes = 128 << 20
	// maxSmallBytes bounds each of the label's other fields of variable length.
	maxSmallBytes = 1 << 20
	// maxLabelBytes bounds an encoded label.
	maxLabelBytes = maxStateBytes + 4*maxSmallBytes
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func corrupt(format string, args ...any) *kv.Error {
	return kv.Errorf(kv.CodeCorruption, format, args...)
}

// unreadable returns the error for a file that cannot be decoded. The file is corrupt, unless a newer version wrote it.
// The error gives no advice, because only package node knows whether another server has the data too.
func unreadable(path string, cause error) error {
	if errors.Is(cause, kv.ErrUnknownVersion) {
		return fmt.Errorf("%s: %w", path, cause)
	}
	e := corrupt("%s is corrupt", path)
	e.Err = cause
	return e
}

// appendLabel appends the encoding of l: six fixed fields, then four of variable length, each preceded by its length.
func appendLabel(dst []byte, l Label) ([]byte, error) {
	if len(l.State) > maxStateBytes || len(l.Configuration) > maxSmallBytes ||
		len(l.ClusterID) > maxSmallBytes || len(l.ServerID) > maxSmallBytes {
		return nil, kv.Errorf(kv.CodeTooLarge, "label exceeds its limits: state %d bytes (at most %d), configuration %d",
			len(l.State), maxStateBytes, len(l.Configuration))
	}
	var nanos int64
	if !l.Time.IsZero() {
		nanos = l.Time.UnixNano()
	}
	le := binary.LittleEndian
	for _, n := range [...]uint64{l.Index, l.Term, l.ConfigurationIndex, l.Applied, l.Revision, uint64(nanos)} {
		dst = le.AppendUint64(dst, n)
	}
	for _, b := range [...][]byte{l.Configuration, []byte(l.ClusterID), []byte(l.ServerID), l.State} {
		dst = le.AppendUint32(dst, uint32(len(b)))
		dst = append(dst, b...)
	}
	return dst, nil
}

var errShortLabel = errors.New("label ends early")

// decodeLabel decodes the output of appendLabel. Additional bytes are an error. The result shares no memory with b.
func decodeLabel(b []byte) (Label, error) {
	var fixed [6]uint64
	if len(b) < 8*len(fixed) {
		return Label{}, errShortLabel
	}
	le := binary.LittleEndian
	for i := range fixed {
		fixed[i] = le.Uint64(b)
		b = b[8:]
	}
	limits := [...]uint32{maxSmallBytes, maxSmallBytes, maxSmallBytes, maxStateBytes}
	var fields [len(limits)][]byte
	for i, limit := range limits {
		if len(b) < 4 {
			return Label{}, errShortLabel
		}
		n := le.Uint32(b)
		b = b[4:]
		if n > limit {
			return Label{}, fmt.Errorf("label field of %d bytes exceeds %d", n, limit)
		}
		if uint64(n) > uint64(len(b)) {
			return Label{}, errShortLabel
		}
		if n > 0 {
			fields[i] = append([]byte(nil), b[:n]...)
		}
		b = b[n:]
	}
	if len(b) != 0 {
		return Label{}, fmt.Errorf("%d bytes after the label", len(b))
	}
	l := Label{
		Index: fixed[0], Term: fixed[1], ConfigurationIndex: fixed[2], Applied: fixed[3], Revision: fixed[4],
		Configuration: fields[0], ClusterID: string(fields[1]), ServerID: string(fields[2]), State: fields[3],
	}
	if nanos := int64(fixed[5]); nanos != 0 {
		l.Time = time.Unix(0, nanos).UTC()
	}
	return l, nil
}

// encodeLabelFile returns the content of a label file: magic, version, length, label, and a checksum of all of these.
func encodeLabelFile(l Label) ([]byte, error) {
	b := append(make([]byte, 0, 512), labelMagic...)
	b = binary.LittleEndian.AppendUint32(b, labelVersion)
	b = binary.LittleEndian.AppendUint32(b, 0)
	b, err := appendLabel(b, l)
	if err != nil {
		return nil, err
	}
	binary.LittleEndian.PutUint32(b[12:], uint32(len(b)-labelPreludeBytes))
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli)), nil
}

func decodeLabelFile(b []byte) (Label, error) {
	le := binary.LittleEndian
	if len(b) < labelPreludeBytes+4 || string(b[:8]) != labelMagic {
		return Label{}, errors.New("not a label file")
	}
	body := b[:len(b)-4]
	if le.Uint32(b[len(b)-4:]) != crc32.Checksum(body, castagnoli) {
		return Label{}, errors.New("label checksum mismatch")
	}
	if v := le.Uint32(b[8:]); v != labelVersion {
		return Label{}, fmt.Errorf("label format %d: %w", v, kv.ErrUnknownVersion)
	}
	if uint64(le.Uint32(b[12:])) != uint64(len(body)-labelPreludeBytes) {
		return Label{}, errors.New("label length mismatch")
	}
	return decodeLabel(body[labelPreludeBytes:])
}

// writeLabel durably replaces the label of the generation in dir by l.
func writeLabel(dir string, l Label) error {
	b, err := encodeLabelFile(l)
	if err != nil {
		return err
	}
	if err := files.Replace(filepath.Join(dir, labelName), b); err != nil {
		return fmt.Errorf("write label: %w", err)
	}
	return nil
}

// ReadLabel reads the label of the generation in dir. With encryption, its State is sealed (see openState). found is
// false if none was ever written. The error for a corrupt label matches kv.ErrCorruption.
func ReadLabel(dir string) (l Label, found bool, err error) {
	path := filepath.Join(dir, labelName)
	b, err := readBounded(path, labelPreludeBytes+maxLabelBytes+4)
	if errors.Is(err, os.ErrNotExist) {
		return Label{}, false, nil
	}
	if err != nil {
		return Label{}, false, fmt.Errorf("read label: %w", err)
	}
	if l, err = decodeLabelFile(b); err != nil {
		return Label{}, false, unreadable(path, err)
	}
	return l, true, nil
}
