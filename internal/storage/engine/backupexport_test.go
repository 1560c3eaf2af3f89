package engine

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"runtime"
	"sync/atomic"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/codec"
)

// BackupExport exports a reader's commit through Badger's Stream.Backup. It is the alternative to Reader.Export that
// docs/design/storage.md rejects, and BenchmarkSnapshot measures.
//
// A sender exports twice, first to count. That pass uses verified reads and notes a checksum. The second pass uses
// Backup and must have the same checksum, because Badger takes a corrupt block for the end of its table.
type BackupExport struct {
	Reader *Reader

	counted bool
	want    uint32
}

// ForBackup lets Badger read the tables. Without a cache that holds an index, it would parse the index for each block.
func ForBackup(c *Config) {
	c.tune = func(o badger.Options) badger.Options {
		return o.WithIndexCacheSize(32 << 20)
	}
}

// Export calls fn like Reader.Export.
func (b *BackupExport) Export(fn func(Record) error) error {
	var sum uint32
	castagnoli := crc32.MakeTable(crc32.Castagnoli)
	add := func(r Record) error {
		sum = crc32.Update(sum, castagnoli, r.Key) // each value has a checksum of its own
		return fn(r)
	}
	if !b.counted {
		err := b.Reader.Export(add)
		b.counted, b.want = true, sum
		return err
	}
	sink := &backupSink{e: b.Reader.e, fn: add, taken: make(chan struct{}, 1)}
	stream := sink.e.db.NewStreamAt(b.Reader.at.seq)
	stream.NumGo, stream.ChooseKey = 1, sink.choose // one goroutine keeps the keys in order
	if _, err := stream.Backup(sink, 0); err != nil {
		return err
	}
	if sink.err == nil && sum != b.want {
		return fmt.Errorf("%w: Backup has read other keys than a verified scan", ErrCorrupt)
	}
	return sink.err
}

// backupSink takes the frames of Backup, and passes the newest version of each key on.
type backupSink struct {
	e  *Engine
	fn func(Record) error

	ahead  atomic.Int64  // bytes that Backup has read and the sink has not taken
	taken  chan struct{} // signals the end of a frame
	failed atomic.Bool

	inFrame bool
	last    []byte
	err     error
}

const (
	// maxAheadBytes lies between one and two of the lists of 4 MiB that Backup collects.
	maxAheadBytes = 7 << 20
	// minFieldBytes is the least that the encoding adds to a key and its value.
	minFieldBytes = 12
)

// choose makes Backup wait for the sink. Otherwise it would queue 128 MiB and join them to frames of 100 MiB.
func (s *backupSink) choose(item *badger.Item) bool {
	for s.ahead.Load() > maxAheadBytes && !s.failed.Load() {
		<-s.taken
	}
	if s.failed.Load() {
		runtime.Goexit() // Backup can't be cancelled, and it hangs if its writer returns an error
	}
	if item.IsDeletedOrExpired() {
		return false
	}
	s.ahead.Add(item.EstimatedSize() + minFieldBytes)
	return true
}

// Write gets the length of a frame and its list in turn.
func (s *backupSink) Write(p []byte) (int, error) {
	s.inFrame = !s.inFrame
	if s.inFrame {
		return len(p), nil
	}
	for list := (codec.Decoder{Buf: p}); len(list.Buf) > 0 && s.err == nil; {
		s.err = s.take(&codec.Decoder{Buf: nextField(&list)})
	}
	s.failed.Store(s.err != nil)
	select {
	case s.taken <- struct{}{}:
	default:
	}
	return len(p), nil
}

// take passes a pb.KV on without a copy, unless it is an older version. Its first fields are the key and the value.
func (s *backupSink) take(record *codec.Decoder) error {
	key := nextField(record)
	if bytes.Equal(key, s.last) {
		return nil
	}
	s.last = key
	stored := nextField(record)
	s.ahead.Add(-int64(len(key) + len(stored) + minFieldBytes))
	value, err := s.e.unseal(key, stored)
	if err != nil {
		return err
	}
	return s.fn(Record{Key: key, Value: value})
}

func nextField(d *codec.Decoder) []byte {
	d.Byte() // the tag
	return d.Bytes()
}
