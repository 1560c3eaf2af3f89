package mvcc

import (
	"fmt"

	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
)

// StateVersion is the version of the format of a State.
const StateVersion = 3

// olderFormatError reports the version of a state from before the first release. Such data is not corrupt.
type olderFormatError byte

func (v olderFormatError) Error() string {
	return fmt.Sprintf("state format version %d is of an older version of sett: save a backup with that version, and restore it into a new cluster", byte(v))
}

func (olderFormatError) Unwrap() error { return kv.ErrUnknownVersion }

// FirstRevision is the revision of an empty store.
const FirstRevision = 1

// State is written with every commit of the engine. Invariant (one commit): data, revision and log position change
// together.
type State struct {
	codec.Position
	Rev     kv.Revision
	Set     DataSet     // the data that clients use
	Sets    DataSet     // the last data set that was begun
	Base    kv.Revision // first revision of the data set: that of an empty store, or of the restore that made it
	Compact kv.Revision // oldest revision that can be read
	Clock   uint64      // cluster time, milliseconds
	Level   uint64      // feature level of the cluster
	Keys    uint64      // live keys
	Live    uint64      // their size in the store, in bytes
	Written uint64      // bytes of keys and values of all changes so far

	Results     uint64 // number of stored results
	ResultBytes uint64

	// The fields below are not replicated, because each node removes compacted history at its own pace. Records that
	// ended at or before revision Trimmed are removed. History is the size of the remaining ones and of the change
	// blocks, in bytes.
	Trimmed kv.Revision
	History uint64
}

func (s *State) fields() [17]*uint64 {
	return [...]*uint64{
		&s.Index, &s.Term, &s.Sub, (*uint64)(&s.Rev), (*uint64)(&s.Set), (*uint64)(&s.Sets), (*uint64)(&s.Base), (*uint64)(&s.Compact), &s.Clock, &s.Level, &s.Keys, &s.Live, &s.Written,
		&s.Results, &s.ResultBytes, (*uint64)(&s.Trimmed), &s.History,
	}
}

// Encode returns the stored form of the state.
func (s *State) Encode() []byte {
	e := codec.Encoder{Buf: make([]byte, 0, 96)}
	e.Byte(StateVersion)
	for _, n := range s.fields() {
		e.Uvarint(*n)
	}
	return e.Buf
}

// DecodeState decodes a state; nil is the state of an empty store.
func DecodeState(b []byte) (s State, err error) {
	if b == nil {
		return State{Rev: FirstRevision, Base: FirstRevision, Compact: FirstRevision, Level: feature.Base}, nil
	}
	d := codec.Decoder{Buf: b}
	if len(b) > 0 && b[0] > 0 && b[0] < StateVersion {
		return s, olderFormatError(b[0])
	}
	d.Version(StateVersion)
	for _, n := range s.fields() {
		*n = d.Uvarint()
	}
	return s, codec.Corrupt(d.End(), "the state of the data store cannot be read")
}

// Compacted returns the error for a read of revision rev, which is no longer kept.
func (s *State) Compacted(rev kv.Revision) error {
	e := kv.Errorf(kv.CodeCompacted, "that revision is no longer kept; the oldest is %d", s.Compact)
	e.OldestRevision = s.Compact
	if rev < s.Base && s.Base > FirstRevision {
		e.RestoredAt = s.Base
		e.Msg = fmt.Sprintf("a backup was restored at revision %d, and no earlier revision is kept; the oldest is %d", s.Base, s.Compact)
	}
	return e
}

// ErrFuture returns the error for a revision after the newest one.
func ErrFuture(rev, newest kv.Revision) *kv.Error {
	return kv.Errorf(kv.CodeInvalidArgument, "revision %d is in the future, the newest is %d", rev, newest).
		Because(kv.ReasonFutureRevision)
}
