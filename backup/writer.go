package backup

import (
	"bytes"
	"crypto/sha256"
	"io"

	"github.com/settkv/sett/internal/framing"
	"github.com/settkv/sett/kv"
)

// Summary describes one file, or a chain of files, that was written or read to its end.
type Summary struct {
	Files uint64
	// Entries is the number of keys and deletions.
	Entries uint64
	Bytes   uint64
	// SHA256 identifies the content. For one file it is the hash in the end record. For a chain it is the hash of the
	// files' hashes, in order.
	SHA256 [sha256.Size]byte
}

// Write writes all entries of src to w as one uncompressed file, in constant memory. It closes neither src nor w. After an
// error the file is incomplete, and every reader rejects it.
func Write(w io.Writer, src kv.Backup) (Summary, error) { return writeFile(w, src, false) }

func writeFile(w io.Writer, src kv.Backup, overlap bool) (Summary, error) {
	h := src.Header()
	out, err := framing.NewWriter(w, &framed, appendHeader(nil, h))
	if err != nil {
		return Summary{}, err
	}
	if overlap {
		defer out.Overlap()()
	}
	order := order{header: h}
	var key, attributes []byte
	for src.Next() {
		e := src.Entry()
		key = append(key[:0], e.Item.Key...)
		r := framing.Record{Key: key, Version: uint64(e.Item.ModRevision), Deleted: e.Deleted}
		if e.Item.Key == "" && e.Item.Lease != 0 {
			r.Key, r.Version = []byte(noKey), uint64(h.Revision)
		} else if !order.follows(&r) {
			return Summary{}, kv.Errorf(kv.CodeInternal, "write backup: revision %d of a key is out of order", r.Version)
		}
		if !e.Deleted {
			attributes = appendAttributes(attributes[:0], e)
			r.Prefix, r.Value = attributes, e.Item.Value
		}
		if err := out.Add(&r); err != nil {
			return Summary{}, err
		}
	}
	if err := src.Err(); err != nil {
		return Summary{}, err
	}
	sum, err := out.Close()
	return Summary{Files: 1, Entries: sum.Keys, Bytes: sum.Bytes, SHA256: sum.SHA256}, err
}

// order checks the order of the records in a file. A full backup is sorted by key, so each key occurs once. An incremental
// backup is sorted by revision.
type order struct {
	header kv.BackupHeader
	key    []byte
	rev    uint64
}

// follows reports whether r may be the next record.
func (o *order) follows(r *framing.Record) bool {
	if r.Version <= uint64(o.header.Base) || r.Version > uint64(o.header.Revision) {
		return false
	}
	if o.header.Base != 0 {
		last := o.rev
		o.rev = r.Version
		return r.Version >= last
	}
	ok := !r.Deleted && bytes.Compare(r.Key, o.key) > 0
	o.key = append(o.key[:0], r.Key...)
	return ok
}
