package table

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v2/options"
	"github.com/dgraph-io/badger/v2/pb"
	sst "github.com/dgraph-io/badger/v2/table"
	"github.com/dgraph-io/badger/v2/y"
	"github.com/golang/snappy"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/test/badgertest"
	"github.com/settkv/sett/test/long"
)

// TestBuilderWritesBadgersFormat compares the files of both builders. Encrypted ones differ by chance, and those with
// Snappy by their encoder, so Badger also reads each file.
func TestBuilderWritesBadgersFormat(t *testing.T) {
	t.Parallel()
	seed := long.Seed(t)
	t.Log("seed", seed)
	rnd, dir, chunks := rand.New(rand.NewPCG(seed, 0)), t.TempDir(), 0
	b := Builder{Wrote: func(*os.File) error { chunks++; return nil }}
	for id := range 6 {
		b.Options = sst.Options{BlockSize: dbdir.BlockBytes, BloomFalsePositive: 0.01, Compression: options.CompressionType(id % 3), LoadingMode: options.FileIO}
		if id >= 3 {
			b.Options.DataKey = &pb.DataKey{Data: badgertest.Value(id)[:32]}
		}
		path, theirs := sst.NewFilename(uint64(id), dir), sst.NewTableBuilder(b.Options)
		if err := b.Begin(path); err != nil {
			t.Fatal(err)
		}
		var entries []y.ValueStruct
		for i := range 1500 {
			v := y.ValueStruct{Meta: byte(rnd.IntN(4)), Value: bytes.Repeat(badgertest.Value(i)[:rnd.IntN(256)], 1<<rnd.IntN(8))}
			entries = append(entries, v)
			theirs.Add(y.KeyWithTs(badgertest.Key(i), 7), v, uint32(i))
			if err := b.Add(y.KeyWithTs(badgertest.Key(i), 7), v, uint32(i)); err != nil {
				t.Fatal(err)
			}
		}
		built, err := b.End()
		if err != nil {
			t.Fatal(err)
		}
		alike := b.Options.DataKey == nil && b.Options.Compression != options.Snappy
		if ours, err := os.ReadFile(path); err != nil || alike && !bytes.Equal(ours, theirs.Finish()) {
			t.Errorf("%+v: the files differ (%v)", b.Options, err)
		}
		var read []y.ValueStruct
		it := built.NewIterator(false)
		for it.Rewind(); it.Valid() && bytes.Equal(y.ParseKey(it.Key()), badgertest.Key(len(read))); it.Next() {
			read = append(read, it.ValueCopy())
		}
		if !slices.EqualFunc(read, entries, func(a, b y.ValueStruct) bool { return a.Meta == b.Meta && bytes.Equal(a.Value, b.Value) }) || built.VerifyChecksum() != nil {
			t.Errorf("%+v: Badger reads %d of %d entries, or other ones", b.Options, len(read), len(entries))
		}
		_ = it.Close()
		_ = built.Close()
	}
	if chunks == 0 {
		t.Error("no table had a second chunk")
	}
}

// The encoder has other code for each range of sizes, and its library also has a format that Badger can't read.
func TestBadgerUnpacksSnappyBlocksOfEverySize(t *testing.T) {
	t.Parallel()
	seed := long.Seed(t)
	t.Log("seed", seed)
	rnd := rand.New(rand.NewPCG(seed, 0))
	for size := 1; size < 5<<20; size += 1 + size/2 {
		for _, longestCopy := range []int{0, 12, 300, 100_000} {
			value := withCopies(rnd, size, longestCopy)
			b := Builder{Options: sst.Options{Compression: options.Snappy}, block: value}

			err := b.pack()

			got, bad := snappy.Decode(nil, b.out)
			if err != nil || bad != nil || !bytes.Equal(got, value) {
				t.Fatalf("%d bytes with copies of up to %d: got %d bytes (%v, %v)", size, longestCopy, len(got), err, bad)
			}
		}
	}
}

// withCopies returns random bytes between copies of earlier ones.
func withCopies(rnd *rand.Rand, size, longest int) (b []byte) {
	for len(b) < size {
		b = binary.BigEndian.AppendUint64(b, rnd.Uint64())
		earlier := b[rnd.IntN(len(b)):]
		b = append(b, earlier[:min(len(earlier), rnd.IntN(longest+1))]...)
	}
	return b[:size]
}
