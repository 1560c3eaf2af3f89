package badgerfile

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"io"
)

const (
	scanBufferBytes = 256 << 10
	// maxRunsBytes bounds the memory that a merge needs for the runs. Each takes runBytes and its longest key.
	maxRunsBytes = 96 << 20
	runBytes     = 320
)

var errUnordered = errors.New("the records are far less ordered than Badger's Backup writes them; " +
	"sort them with badger restore and badger backup")

// Index finds the newest version of each key in any number of backups, without memory for each key.
//
// Backup writes sorted pages of some MiB from several goroutines, in no order. The versions of a key may lie in two
// pages, and in each incremental backup. So an Index notes where the sorted runs of records are, and merges them. The
// zero value is empty.
type Index struct {
	// Exports counts the files of a Writer among the backups.
	Exports int
	// RequiresTokens is set if any of them has the data of a cluster that required tokens.
	RequiresTokens bool

	runs      []sortedRun
	runsBytes int
}

// sortedRun is a part of a file whose records are in the order of compareRecords, without equal ones.
type sortedRun struct {
	file  io.ReaderAt
	start position
	end   int64
}

// compareRecords orders by key, and then from the newest version to the oldest.
func compareRecords(a, b *Record) int {
	if order := bytes.Compare(a.Key, b.Key); order != 0 {
		return order
	}
	return cmp.Compare(b.Version, a.Version)
}

// Add reads and checks a backup, and calls each for every record. size is the length of r, or -1 if that is unknown.
// A merge reads the same bytes from file. After an error, the index has the records before it.
func (x *Index) Add(r io.Reader, size int64, file io.ReaderAt, each func(*Record)) error {
	in := recordReader{in: bufio.NewReaderSize(r, scanBufferBytes), size: size}
	var last Record
	longestKey := 0
	for start := in.position; in.next(); start = in.position {
		record := &in.record
		if last.Key == nil || compareRecords(&last, record) >= 0 {
			x.runs = append(x.runs, sortedRun{file: file, start: start})
			x.runsBytes += runBytes
			longestKey = 0
		}
		x.runs[len(x.runs)-1].end = in.offset
		x.runsBytes += max(0, len(record.Key)-longestKey)
		longestKey = max(longestKey, len(record.Key))
		if x.runsBytes > maxRunsBytes {
			return errUnordered
		}
		last.Key, last.Version = append(last.Key[:0], record.Key...), record.Version
		each(record)
	}
	x.Exports += in.exports
	x.RequiresTokens = x.RequiresTokens || in.protected
	return in.err
}
