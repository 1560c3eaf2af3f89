// Package manifest defines the part of a scheduled backup that is not keys: the times of its revisions, and the cluster's
// tokens, policies, quotas and settings.
//
// A manifest is a skippable frame of zstd at the start of a file. A reader that doesn't ask for it sees an ordinary backup.
package manifest

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sort"
	"time"

	"github.com/settkv/sett/internal/clock"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/framing"
	"github.com/settkv/sett/kv"
)

const (
	// Magic begins a manifest. It is one of the numbers that RFC 8878 reserves for skippable frames.
	Magic = "\x5d\x2a\x4d\x18"
	// maxBytes is above the size of the biggest setup that a cluster can have.
	maxBytes = 256 << 20
)

var format = framing.Format{Magic: "SETTMANI", Version: 1, Name: "manifest"}

// Manifest describes the backup that follows it.
type Manifest struct {
	// Time is a cluster time at which the backup's revision was the newest one.
	Time time.Time
	// Ticks has the times of an incremental backup's revisions, in order. It begins with the base, if that time is known.
	Ticks []Tick
	// Authors is empty for a full backup, and for a journal of version 0.1.0.
	Authors Authors
	// Setup was in force at the log index Applied. It is nil if an earlier file has it. SetupSum identifies it in both cases.
	SetupSum uint64
	Setup    *Setup
	Applied  uint64
	// Corrections were made by Time. The expiry times of the backup have their Skew.
	Corrections clock.Corrections
	// Source is set if a standby has saved the backup, or has copied some of its changes. The other times are then
	// those at which the changes arrived there.
	Source *Source
}

// Backup is a backup with its manifest.
type Backup struct {
	kv.Backup
	Manifest Manifest
}

// Tick is the cluster time of the revisions from From up to the next tick.
type Tick struct {
	From   kv.Revision
	Millis uint64
}

// Setup is the state of a cluster that its administrators have made.
type Setup struct {
	Settings kv.ClusterSettings `json:"settings"`
	// Closed is set if requests need a token. It must precede the lists, for Skip.
	Closed   bool        `json:"closed"`
	Policies []kv.Policy `json:"policies"`
	Tokens   []kv.Token  `json:"tokens"`
	Quotas   []Quota     `json:"quotas"`
}

// Sum returns a hash of the setup.
func (s *Setup) Sum() uint64 {
	h := sha256.New()
	_ = json.NewEncoder(h).Encode(s) // Write reports the error
	return binary.LittleEndian.Uint64(h.Sum(nil))
}

// Quota has its directory as bytes, because a JSON string can't hold every key.
type Quota struct {
	Directory []byte `json:"directory"`
	kv.Quota
}

// TickAfter returns the first of the ticks after t, if there is one.
func TickAfter(ticks []Tick, t time.Time) (tick Tick, ok bool) {
	i := sort.Search(len(ticks), func(i int) bool { return int64(ticks[i].Millis) > t.UnixMilli() })
	if i == len(ticks) {
		return tick, false
	}
	return ticks[i], true
}

func appendTicks(b []byte, ticks []Tick) []byte {
	b = binary.AppendUvarint(b, uint64(len(ticks)))
	var last Tick
	for _, t := range ticks {
		b, last = binary.AppendUvarint(binary.AppendUvarint(b, uint64(t.From-last.From)), t.Millis-last.Millis), t
	}
	return b
}

func decodeTicks(d *codec.Decoder) (ticks []Tick) {
	var t Tick
	for n := d.Uvarint(); n > 0 && d.Err == nil; n-- {
		t = Tick{t.From + d.Revision(), t.Millis + d.Uvarint()}
		ticks = append(ticks, t)
	}
	return ticks
}

// Continues reports whether the backup can continue another one, in which rev was the newest revision at the time t. It can't if
// its own revision rev was made later: a node that starts from a copy of its data directory uses revisions a second time.
func (m *Manifest) Continues(rev kv.Revision, t time.Time) bool {
	later, ok := TickAfter(m.Ticks, t)
	return !ok || later.From > rev
}

// Write writes the manifest's frame to w. docs/reference/backup-format.md describes the format.
func (m *Manifest) Write(w io.Writer) error {
	b := format.Begin()
	for _, n := range []uint64{uint64(m.Time.UnixMilli()), m.Applied, m.SetupSum} {
		b = binary.AppendUvarint(b, n)
	}
	b = appendTicks(b, m.Ticks)
	setup, err := json.Marshal(m.Setup)
	if err != nil {
		return fmt.Errorf("encode the tokens, policies, quotas and settings: %w", err)
	}
	b = framing.Seal(appendCorrections(append(b, setup...), m.Corrections))
	if err := writeFrame(w, Magic, b); err != nil {
		return err
	}
	if err := m.Authors.write(w); err != nil {
		return err
	}
	return m.Source.write(w)
}

func writeFrame(w io.Writer, magic string, content []byte) error {
	_, err := w.Write(append(binary.LittleEndian.AppendUint32([]byte(magic), uint32(len(content))), content...))
	return err
}

// frameSize reads the head of a skippable frame, and returns the size of its content.
func frameSize(r io.Reader) (int64, error) {
	var head [len(Magic) + 4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, err
	}
	size := int64(binary.LittleEndian.Uint32(head[len(Magic):]))
	if size > maxBytes {
		return 0, kv.Errorf(kv.CodeInvalidArgument, "backup is corrupt: a manifest of %d bytes is out of bounds", size)
	}
	return size, nil
}

// copyFrame copies the content of a frame that begins with Magic, and reads no byte beyond it.
func copyFrame(w io.Writer, r io.Reader) error {
	size, err := frameSize(r)
	if err == nil {
		_, err = io.CopyN(w, r, size)
	}
	return err
}

// Read reads a manifest. For a truncated one, it may return io.EOF.
func Read(r io.Reader) (*Manifest, error) {
	var sealed bytes.Buffer // it grows with the bytes that arrive
	if err := copyFrame(&sealed, r); err != nil {
		return nil, err
	}
	m, err := decode(sealed.Bytes())
	switch {
	case errors.Is(err, kv.ErrUnknownVersion):
		return nil, &kv.Error{Code: kv.CodeInvalidArgument, Err: err, Msg: "backup has a manifest that this version of sett does not support; use a newer one"}
	case err != nil:
		return nil, kv.Errorf(kv.CodeInvalidArgument, "backup is corrupt: %v", err)
	}
	return m, nil
}

func decode(sealed []byte) (*Manifest, error) {
	b, err := format.Unseal(sealed)
	if err != nil {
		return nil, err
	}
	d := codec.Decoder{Buf: b}
	m := &Manifest{Time: time.UnixMilli(int64(d.Uvarint())).UTC(), Applied: d.Uvarint(), SetupSum: d.Uvarint()}
	m.Ticks = decodeTicks(&d)
	if d.Err != nil {
		return nil, errors.New("malformed manifest")
	}
	d.Buf, m.Corrections, err = cutCorrections(d.Buf)
	if err != nil {
		return nil, err
	}
	// The checksum is right, so a newer version has written this. Ignoring a field could open the cluster to others.
	if err := kv.UnmarshalStrict(d.Buf, &m.Setup); err != nil {
		return nil, errors.Join(kv.ErrUnknownVersion, err)
	}
	return m, nil
}
