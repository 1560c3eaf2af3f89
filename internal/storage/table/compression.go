package table

import (
	"runtime"
	"slices"

	"github.com/dgraph-io/badger/v2/options"
	"github.com/dgraph-io/badger/v2/y"
	"github.com/golang/snappy"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
)

// maxBlockBytes is more than any block has. It keeps a corrupt length in a compressed block from using up the memory.
const maxBlockBytes = 16 << 20

// pack appends the open block to b.out, compressed.
func (b *Builder) pack() error {
	start := len(b.out)
	switch b.Options.Compression {
	case options.None:
		b.out = append(b.out, b.block...)
	case options.Snappy:
		b.out = slices.Grow(b.out, snappy.MaxEncodedLen(len(b.block)))
		b.out = append(b.out, encodeSnappy(b.out[start:cap(b.out)], b.block)...)
	case options.ZSTD:
		b.out = slices.Grow(b.out, y.ZSTDCompressBound(len(b.block)))
		packed, err := y.ZSTDCompress(b.out[start:], b.block, b.Options.ZSTDCompressionLevel)
		if err != nil {
			return err
		}
		b.out = append(b.out, packed...)
	}
	return nil
}

// encodeSnappy prefers the encoder of s2, which is faster than Badger's, and whose blocks unpack faster. Its authors
// call its code for arm64 experimental.
func encodeSnappy(dst, src []byte) []byte {
	if runtime.GOARCH == "amd64" {
		return s2.EncodeSnappy(dst, src)
	}
	return snappy.Encode(dst, src)
}

// decompress returns the content of a block, or nil if it cannot be decompressed. The result refers to b or buf.
func (t *File) decompress(b []byte, buf *buffer) (content []byte) {
	var err error
	switch t.compression {
	case options.None:
		return b
	case options.Snappy:
		if size, bad := snappy.DecodedLen(b); bad == nil && size <= maxBlockBytes {
			content, err = snappy.Decode(take(&buf.plain, size), b)
		}
	case options.ZSTD:
		if h := new(zstd.Header); h.Decode(b) == nil && h.FrameContentSize <= maxBlockBytes {
			content, err = y.ZSTDDecompress(take(&buf.plain, int(h.FrameContentSize)), b)
		}
	}
	if err != nil {
		return nil
	}
	return content
}
