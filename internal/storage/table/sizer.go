package table

import (
	"crypto/aes"

	"github.com/dgraph-io/badger/v2/options"
	"github.com/dgraph-io/badger/v2/y"

	"github.com/settkv/sett/internal/storage/dbdir"
)

// Upper bounds for the parts of a table that Sizer does not build.
const (
	filterBytesPerKey  = 4
	extraBytesPerBlock = 20 + aes.BlockSize // its entry in the index without the key, and its initialisation vector
)

// Sizer measures the tables of a loaded database. It builds and compresses their blocks, and writes no file.
type Sizer struct {
	builder Builder
	bytes   uint64
}

// NewSizer returns a Sizer for a value of the setting badger.compression.
func NewSizer(compression string) *Sizer {
	s := &Sizer{}
	b := &s.builder
	b.Options.BlockSize = dbdir.BlockBytes
	b.Options.ZSTDCompressionLevel = dbdir.BaseOptions("", 0, nil).ZSTDCompressionLevel
	b.Compress(CompressionOf(compression))
	return s
}

// CompressionOf returns the compression of the deep levels for a value of the setting badger.compression.
func CompressionOf(setting string) options.CompressionType {
	switch setting {
	case "", "auto", "snappy":
		return options.Snappy
	case "zstd":
		return options.ZSTD
	}
	return options.None
}

// Add adds an entry. Keys must come in order.
func (s *Sizer) Add(key, value []byte) error {
	b := &s.builder
	err := b.Add(y.KeyWithTs(key, 1), y.ValueStruct{Value: value}, 0)
	s.bytes += uint64(len(b.out)) + filterBytesPerKey
	for _, block := range b.index.Offsets {
		s.bytes += uint64(len(block.Key)) + extraBytesPerBlock
	}
	b.out, b.hashes = b.out[:0], b.hashes[:0]
	b.index.Offsets = b.index.Offsets[:0]
	return err
}

// Bytes returns the size of the tables for all entries so far.
func (s *Sizer) Bytes() uint64 { return s.bytes + uint64(s.builder.Size()) }
