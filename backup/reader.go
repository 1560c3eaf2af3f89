package backup

import (
	"bufio"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"

	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/internal/framing"
	"github.com/settkv/sett/kv"
)

// Reader reads a chain: a full backup followed, in the same stream, by its incremental backups in order. It implements
// [kv.Backup]. It holds one frame in memory: 1 MiB, or the largest value.
//
// Next returns false without an error only after it has verified the end record of every file. Do not trust the entries
// until then. Errors about the content of the files match [kv.ErrInvalidArgument].
type Reader struct {
	r      *bufio.Reader
	file   *framing.Reader // nil after the end of a file
	header kv.BackupHeader
	order  order
	entry  kv.BackupEntry
	sum    Summary
	chain  hash.Hash // of the SHA-256 of all files
	err    error
}

var _ kv.BackupFiles = (*Reader)(nil)

// NewReader returns a Reader of the chain in r, which must begin with a full backup. It reads the first file's header. The
// data must be neither compressed nor encrypted; see [Unwrap].
func NewReader(r io.Reader) (*Reader, error) {
	b, err := NewPartReader(r)
	if err != nil {
		return nil, err
	}
	if base := b.header.Base; base != 0 {
		return nil, kv.Errorf(kv.CodeInvalidArgument, "this backup has only the changes after revision %d; put the backup of that revision before it", base)
	}
	return b, nil
}

// NewPartReader is like [NewReader], but the chain may begin with an incremental backup. The entries are then not a
// complete data set.
func NewPartReader(r io.Reader) (*Reader, error) {
	b := &Reader{r: bufio.NewReaderSize(r, 64<<10), chain: sha256.New()}
	if err := b.open(); err != nil {
		return nil, err
	}
	return b, nil
}

// Header returns the header of the file that contains the current entry. Before the first call to Next, it returns the
// first file's header.
func (b *Reader) Header() kv.BackupHeader { return b.header }

// Entry returns the current entry. The entry and its value are valid until the next call to Next.
func (b *Reader) Entry() *kv.BackupEntry { return &b.entry }

// Err returns the error that ended the iteration, or nil at the end of the chain.
func (b *Reader) Err() error { return b.err }

// Close does nothing. The caller closes the underlying reader.
func (b *Reader) Close() {}

// Summary describes the data read so far. Its SHA-256 is valid after Next has returned false without an error.
func (b *Reader) Summary() Summary {
	sum := b.sum
	if b.file != nil {
		s := b.file.Summary()
		sum.Entries += s.Keys
		sum.Bytes += s.Bytes
	}
	return sum
}

// FileOffset returns the position in the stream at which the current file begins. After an error, that is the file with
// the error.
func (b *Reader) FileOffset() uint64 { return b.sum.Bytes }

// SHA256 returns the SHA-256 of the [Summary]. It implements [kv.BackupFiles].
func (b *Reader) SHA256() [sha256.Size]byte { return b.sum.SHA256 }

// Next moves to the next entry and reports whether there is one.
func (b *Reader) Next() bool {
	if b.file == nil || b.err != nil {
		return false
	}
	more, err := b.next()
	b.err = b.inFile(err)
	return more && err == nil
}

func (b *Reader) next() (bool, error) {
	r, err := b.file.Next()
	for errors.Is(err, io.EOF) {
		b.finish()
		if _, err := b.r.Peek(1); errors.Is(err, io.EOF) {
			return false, nil
		} else if err != nil {
			return false, fmt.Errorf("read backup: %w", err)
		}
		if err := b.open(); err != nil {
			return false, err
		}
		r, err = b.file.Next()
	}
	if err != nil {
		return false, err
	}
	keyless := len(r.Value) > 1 && r.Value[1]&flagNoKey != 0
	if (r.Deleted || !keyless) && !b.order.follows(&r) {
		return false, kv.Errorf(kv.CodeInvalidArgument, "backup has an entry of revision %d that is out of order", r.Version)
	}
	b.entry = kv.BackupEntry{Deleted: r.Deleted, Item: kv.Item{Key: string(r.Key), ModRevision: kv.Revision(r.Version)}}
	if r.Deleted {
		return true, nil
	}
	return true, decodeEntry(&b.entry, r.Value)
}

// open reads the header of the next file.
func (b *Reader) open() error {
	_, err := b.r.Peek(2)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("read backup: %w", err)
	}
	if k := format.Of(b.r); k != format.Sett && k != format.Unknown {
		return kv.Errorf(kv.CodeInvalidArgument, "backup expected, but the data is %s", k.Advice())
	}
	file, raw, err := framing.NewReader(b.r, &framed)
	if err != nil {
		return err
	}
	h, err := decodeHeader(raw)
	if err != nil {
		return err
	}
	if b.sum.Files > 0 {
		if err := continues(b.header, h); err != nil {
			return err
		}
	}
	b.file, b.header, b.order = file, h, order{header: h}
	return nil
}

// continues returns an error if a file with header h must not follow one with header last.
func continues(last, h kv.BackupHeader) error {
	switch {
	case h.Base == 0:
		return kv.Errorf(kv.CodeInvalidArgument, "backup is a full backup, which can only be the first file of a chain")
	case h.ClusterID != last.ClusterID:
		return kv.Errorf(kv.CodeInvalidArgument, "backup is from cluster %q, but the one before it is from cluster %q", h.ClusterID, last.ClusterID)
	case h.Base != last.Revision:
		return kv.Errorf(kv.CodeInvalidArgument, "backup has the changes after revision %d, but the one before it ends at revision %d; order them by revision, without a gap", h.Base, last.Revision)
	}
	return nil
}

// finish adds a file that was read to its end to the summary.
func (b *Reader) finish() {
	s := b.file.Summary()
	b.sum, b.file = b.Summary(), nil
	b.sum.Files++
	b.chain.Write(s.SHA256[:])
	b.sum.SHA256 = s.SHA256
	if b.sum.Files > 1 {
		b.chain.Sum(b.sum.SHA256[:0])
	}
}

// inFile prefixes err with the current file's position in the chain, unless it is the first file.
func (b *Reader) inFile(err error) error {
	e, ok := errors.AsType[*kv.Error](err)
	if b.sum.Files == 0 || !ok {
		return err
	}
	named := *e
	named.Msg = fmt.Sprintf("file %d of the chain: %s", b.sum.Files+1, e.Msg)
	return &named
}
