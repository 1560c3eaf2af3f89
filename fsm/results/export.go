package results

import (
	"bytes"
	"cmp"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
)

// exportedBytes bounds the body of an exported record, and is above the size of every sequence. The retry of a write
// with a bigger result learns only that its outcome is unknown.
const exportedBytes = 256 << 10

// Export passes records to add, for a standby. It begins at the key from in the index by time, and stops after about
// maxBytes. next is the key at which to continue, or nil.
func Export(r *engine.Reader, from []byte, maxBytes int, add func(string, role.Result)) (next []byte, err error) {
	t := Table{reader: r}
	it := r.Scan(engine.ScanOptions{Start: from, End: []byte{mvcc.SpaceResultTimes + 1}, KeysOnly: true})
	defer it.Close()
	for it.Next() {
		if maxBytes <= 0 {
			return bytes.Clone(it.Key()), nil
		}
		_, h, err := splitIndexKey(it.Key())
		if err != nil {
			return nil, err
		}
		result, err := t.export(h)
		if err != nil {
			return nil, err
		}
		add(string(it.Key()), result)
		maxBytes -= len(result) + overheadBytes
	}
	return nil, it.Err()
}

// export encodes the record under h: h, the hash of the request, the owner, whether it is a sequence, and the body.
func (t *Table) export(h command.Hash) (role.Result, error) {
	o, err := t.get(h)
	if err != nil || o == nil {
		return nil, cmp.Or[error](err, kv.Errorf(kv.CodeCorruption, "the index of stored results names a missing one"))
	}
	e := codec.Encoder{Buf: append(h[:], o.Request[:]...)}
	e.Text(o.Owner)
	e.Bool(o.Sequence)
	if o.Size > exportedBytes {
		lost := kv.Unknown(nil, "this write was applied before a switch of clusters, and its result was too big to be "+
			"copied; read the keys").Because(kv.ReasonForgotten)
		return append(e.Buf, command.EncodeResult(&command.Result{Err: lost})...), nil
	}
	body, err := t.body(h, o)
	return append(e.Buf, body...), err
}

// CheckExported returns an error unless r is a result of Export.
func CheckExported(r role.Result) error {
	_, _, err := decodeExported(r)
	return err
}

func decodeExported(r role.Result) (h command.Hash, o *Record, err error) {
	d := codec.Decoder{Buf: bytes.Clone(r)}
	h = command.DecodeHash(&d)
	o = &Record{Request: command.DecodeHash(&d), Owner: d.Text(), Sequence: d.Bool()}
	o.Body, o.Size = d.Buf, uint64(len(d.Buf))
	if o.Sequence {
		o.open, err = decodeSequence(o.Body)
	} else {
		_, err = command.DecodeResult(o.Body)
	}
	return h, o, cmp.Or(d.Err, err)
}

// Adopt stores an exported record of another cluster, as if it had been decided now. It ignores an older state of a
// sequence, which a deposed follower may send.
func (t *Table) Adopt(r role.Result) error {
	h, o, err := decodeExported(r)
	if err := cmp.Or(err, t.Forget(forgetAtOnce)); err != nil {
		return err
	}
	old, err := t.get(h)
	if err != nil {
		return err
	}
	if o.Sequence && old.live(t.state.Clock) && old.Sequence {
		if err := t.openSequence(h, old); err != nil {
			return err
		}
		if cmp.Or(cmp.Compare(o.open.floor, old.open.floor), cmp.Compare(o.Size, old.Size)) < 0 {
			return nil
		}
	}
	o.Decided = t.state.Clock
	return t.set(h, old, o)
}
