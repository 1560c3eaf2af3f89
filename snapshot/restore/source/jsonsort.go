package source

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/settkv/sett/internal/storage/scratch"
	"github.com/settkv/sett/kv"
)

// sorter keeps the last operation of each key in a range. The values lie in a file, so that the index stays small.
type sorter struct {
	keys   kv.Range
	now    time.Time
	index  *scratch.Index // a key has a place and its content type, or nothing if it is deleted
	file   *scratch.File
	values *bufio.Writer
	size   int64
	puts   uint64 // also outside the range
}

// space begins the keys of the index, because the engine reserves some first bytes.
const space = "k"

// place has the position of a value in the file, and its expiry in milliseconds or 0.
type place [3]int64

func openSorter(keys kv.Range, now time.Time) (*sorter, error) {
	file, err := scratch.Open("")
	if err != nil {
		return nil, err
	}
	index, err := scratch.OpenIndex("", "sett-json-")
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return &sorter{keys: keys, now: now, index: index, file: file, values: bufio.NewWriterSize(file, 256<<10)}, nil
}

func (s *sorter) close() { _ = errors.Join(s.index.Close(), s.file.Close()) } // nobody reads them again

func (s *sorter) add(ops []kv.Op) error {
	for i := range ops {
		op := &ops[i]
		if op.Kind != kv.OpDelete {
			s.puts++
		}
		if !s.keys.Contains(op.Key) {
			continue
		}
		if op.Lease != 0 {
			return fmt.Errorf("the key %.200q has a lease of a running cluster, which only a plain import keeps", op.Key)
		}
		record, err := s.store(op)
		if err := cmp.Or(err, s.index.Set(space+op.Key, record)); err != nil {
			return err
		}
	}
	return nil
}

// store writes the value of op, and returns its record for the index.
func (s *sorter) store(op *kv.Op) ([]byte, error) {
	if op.Kind == kv.OpDelete {
		return []byte{}, nil
	}
	var expires int64
	if op.TTL > 0 {
		expires = s.now.Add(op.TTL).UnixMilli()
	} else if !op.ExpiresAt.IsZero() {
		expires = op.ExpiresAt.UnixMilli()
	}
	at := place{s.size, int64(len(op.Value)), expires}
	s.size += int64(len(op.Value))
	if _, err := s.values.Write(op.Value); err != nil {
		return nil, err
	}
	record, err := binary.Append(nil, binary.BigEndian, at[:])
	return append(record, op.ContentType...), err
}

// each visits the keys in order, also the deleted ones if deletes is set. A value is valid until the next entry.
func (s *sorter) each(ctx context.Context, deletes bool, visit func(kv.BackupEntry) error) error {
	if err := s.values.Flush(); err != nil {
		return err
	}
	var e kv.BackupEntry
	return s.index.Each(space, func(key string, record []byte) (err error) {
		e.Item = kv.Item{Key: key, Value: e.Item.Value[:0]}
		e.Deleted = len(record) == 0
		if !e.Deleted {
			err = s.fetch(&e.Item, record)
		}
		if err := cmp.Or(err, ctx.Err()); err != nil || e.Deleted && !deletes {
			return err
		}
		return visit(e)
	})
}

func (s *sorter) fetch(item *kv.Item, record []byte) error {
	var at place
	n, err := binary.Decode(record, binary.BigEndian, at[:])
	if err != nil {
		return err
	}
	offset, size := at[0], int(at[1])
	if expires := at[2]; expires != 0 {
		item.ExpiresAt = time.UnixMilli(expires).UTC()
	}
	item.ContentType, item.Value = string(record[n:]), slices.Grow(item.Value, size)[:size]
	_, err = io.ReadFull(io.NewSectionReader(s.file, offset, int64(size)), item.Value)
	return err
}
