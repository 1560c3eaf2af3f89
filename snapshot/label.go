package snapshot

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/framing"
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

// String returns a description of the label for people, without its State.
func (l Label) String() string {
	if l.Index == 0 {
		return "none"
	}
	servers, err := l.Servers()
	if err != nil {
		return err.Error()
	}
	names := make([]string, len(servers))
	for i, s := range servers {
		names[i] = s.ID + " at " + s.Addr
		if !s.Voter {
			names[i] += " without a vote"
		}
	}
	return fmt.Sprintf("index %d, term %d, revision %d, servers %s as of entry %d, of cluster %s, by server %s, at %s",
		l.Index, l.Term, l.Revision, strings.Join(names, " and "), l.ConfigurationIndex, l.ClusterID, l.ServerID, l.Time.Format(time.RFC3339))
}

const (
	labelName = "label"

	// maxStateBytes bounds Label.State, which contains the staged chunks of big commands.
	maxStateBytes = 128 << 20
	// maxSmallBytes bounds each of the label's other fields of variable length.
	maxSmallBytes = 1 << 20
	// maxLabelBytes bounds an encoded label.
	maxLabelBytes = maxStateBytes + 4*maxSmallBytes
)

var labelFormat = framing.Format{Magic: "SETTLABL", Version: 1, Name: "label"}

func corrupt(format string, args ...any) error {
	return kv.Errorf(kv.CodeCorruption, format, args...)
}

// unreadable returns the error for a file that cannot be decoded. The file is corrupt, unless a newer version wrote it.
// The error gives no advice, because only package node knows whether another server has the data too.
func unreadable(path string, cause error) error {
	if errors.Is(cause, kv.ErrUnknownVersion) {
		return fmt.Errorf("%s: %w", path, cause)
	}
	return &kv.Error{Code: kv.CodeCorruption, Msg: path + " is corrupt", Err: cause}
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

// decodeLabel decodes the output of appendLabel. Additional bytes are an error. The result shares no memory with b.
func decodeLabel(b []byte) (Label, error) {
	d := codec.Decoder{Buf: b}
	var l Label
	l.Index, l.Term, l.ConfigurationIndex = d.Little64(), d.Little64(), d.Little64()
	l.Applied, l.Revision = d.Little64(), d.Little64()
	if nanos := int64(d.Little64()); nanos != 0 {
		l.Time = time.Unix(0, nanos).UTC()
	}
	var fields [4][]byte
	for i, limit := range [...]int{maxSmallBytes, maxSmallBytes, maxSmallBytes, maxStateBytes} {
		field := d.Bytes32()
		if len(field) > limit {
			return Label{}, fmt.Errorf("label field of %d bytes exceeds %d", len(field), limit)
		}
		fields[i] = append([]byte(nil), field...)
	}
	if d.Err != nil {
		return Label{}, errors.New("label ends early")
	}
	if len(d.Buf) != 0 {
		return Label{}, fmt.Errorf("%d bytes after the label", len(d.Buf))
	}
	l.Configuration, l.ClusterID, l.ServerID, l.State = fields[0], string(fields[1]), string(fields[2]), fields[3]
	return l, nil
}

// encodeLabelFile returns the content of a label file: magic, version, length, label, and a checksum of all of these.
func encodeLabelFile(l Label) ([]byte, error) {
	b, err := appendLabel(labelFormat.Begin(), l)
	if err != nil {
		return nil, err
	}
	return framing.Seal(b), nil
}

func decodeLabelFile(b []byte) (Label, error) {
	payload, err := labelFormat.Unseal(b)
	if err != nil {
		return Label{}, err
	}
	return decodeLabel(payload)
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
	return readFile(filepath.Join(dir, labelName), framing.PreludeBytes+maxLabelBytes+4, decodeLabelFile)
}

// A label's State contains the chunks of big commands, which are data of clients. If the database is encrypted, the
// label files have State sealed with the same master key. The other fields stay readable without a key.

func sealer(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// writeLabel seals l.State and durably replaces the label of the generation in dir by l.
func (s *Store) writeLabel(dir string, l Label) error {
	if keys := s.cfg.Engine.EncryptionKeys; len(keys) > 0 && len(l.State) > 0 {
		a, err := sealer(keys[0])
		if err != nil {
			return fmt.Errorf("write label: %w", err)
		}
		l.State = a.Seal(nil, nil, l.State, nil)
	}
	return writeLabel(dir, l)
}

// openState returns the plain text of the State in a label file, and the position of its key in keys.
func openState(keys [][]byte, sealed []byte) (state []byte, key int, err error) {
	if len(keys) == 0 || len(sealed) == 0 {
		return sealed, 0, nil
	}
	for i, k := range keys {
		a, err := sealer(k)
		if err != nil {
			return nil, 0, fmt.Errorf("open label: %w", err)
		}
		if state, err = a.Open(nil, nil, sealed, nil); err == nil {
			return state, i, nil
		}
	}
	return nil, 0, errors.New("no key in badger.encryption_key_file opens the label of the newest Raft snapshot: add the former key, on a line of its own")
}

// reseal writes the label of the generation in dir again if its State is sealed with a former key.
func (s *Store) reseal(dir string, l Label) error {
	state, key, err := openState(s.cfg.Engine.EncryptionKeys, l.State)
	if err != nil || key == 0 {
		return err
	}
	l.State = state
	return s.writeLabel(dir, l)
}
