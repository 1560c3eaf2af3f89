package recovery

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"syscall"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/pb"
	"github.com/dgraph-io/badger/v2/y"

	"github.com/settkv/sett/internal/storage/badgerhook"
	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/table"
)

const (
	// replayedLogs is the maximum number of files that a replay can read. With LogRotatesToFlush 1, the entries of a
	// memtable are in at most two files, and at most NumMemtables+2 memtables can be missing on disk.
	replayedLogs = 8

	// replayedBytes is an upper bound on what a replay reads if all values are in the memtables, for files of any size.
	replayedBytes = 512 << 20

	// maxLogKeyBytes and maxLogValueBytes are limits that no written entry exceeds. Without them, a corrupt length
	// could make Badger allocate up to 12 GiB.
	maxLogKeyBytes   = 1 << 16
	maxLogValueBytes = 64 << 20

	// missingTailBytes is the number of trailing zeros that identify a torn write: the file had already grown, but the
	// end of the data never reached the disk. No complete write ends with so many zeros.
	// Recovery can't always tell a corrupt last entry from a torn one if the checksum of that entry ends with a zero
	// byte.
	missingTailBytes = 64

	// sectorBytes is the size of the unit that a disk writes completely or not at all. File systems write blocks that
	// are multiples of it.
	sectorBytes = 512

	// searchBytes limits the search for entries after a torn one. Only values that were made to look like entries can
	// reach the limit.
	searchBytes = 1 << 30

	// stampBytes is the length of the timestamp at the end of each key.
	stampBytes = 8

	// endKey is the key of the entry that ends a transaction. Its value is the timestamp in decimal.
	endKey = "!badger!txn"
)

// checkValueLogs checks the value-log files that a replay may read, before Badger reads them. Badger takes the first
// unreadable entry for the torn end of the log, and truncates the log there.
//
// With synced, each write was durable before the next one began. A crash can then tear only the last write, which was
// not acknowledged. Everything else is corruption, because Badger would remove acknowledged entries (see classify). The
// exception is an entry that is not replayed (see checkReplayedPart).
//
// Without synced, a power cut may have lost any part of the unsynced end, and zeros may replace entries that need not
// be replayed. Only impossible lengths are corruption then, because they make Badger fail or allocate gigabytes.
// replayGate checks the replayed entries again, and all of the newest file.
func checkValueLogs(opt badger.Options, synced bool) error {
	logs, err := dbdir.ValueLogs(opt.Dir)
	if err != nil {
		return err
	}
	var keys map[uint64]*pb.DataKey
	if synced {
		manifest, err := dbdir.ReadManifest(opt.Dir)
		if err != nil {
			return err
		}
		if keys, err = dbdir.DataKeys(opt, manifest); err != nil {
			return err
		}
	}
	looked, oldest := uint64(0), max(0, len(logs)-replayedLogs)
	if synced && dbdir.VerifyScheduled(opt.Dir) { // a read may have found a corrupt entry in any file
		oldest = 0
	}
	for i := len(logs) - 1; i >= oldest; i-- {
		if !synced && looked > replayedBytes {
			return nil
		}
		if !synced && i == len(logs)-1 {
			continue
		}
		c := logCheck{newest: i == len(logs)-1 || !synced, synced: synced, keys: keys}
		size, err := checkLogFile(logs[i], c)
		if err != nil && synced {
			err = checkReplayedPart(opt, c, err)
		}
		if err != nil {
			return err
		}
		looked += uint64(size)
	}
	return nil
}

// logCheck describes the file to check.
type logCheck struct {
	newest bool // the file may end with a torn write
	synced bool
	from   int // where the check begins: the offset of an entry, or 0 for the first one

	// keys are needed with synced only, to read the timestamps of encrypted entries.
	keys   map[uint64]*pb.DataKey
	cipher *logCipher // set by findCorruption
}

// replayGate is a logger that checks each value log right before Badger replays it. The check begins where the replay
// begins; Badger logs that position, and there is no other way to learn it. After corruption replayGate aborts the
// open, and Guard returns the error.
type replayGate struct {
	badger.Logger
	opt badger.Options
	// torn is true after a crash of a database without SyncWrites. The end of its newest file can then hold old blocks of
	// the disk, if the file system writes the length of a file before its content.
	torn bool
}

const replayMessage = "Replaying file id: %d at offset: %d\n"

func (g replayGate) Infof(format string, args ...any) {
	if format == replayMessage {
		id, _ := args[0].(uint32)
		offset, _ := args[1].(uint32)
		if err := g.check(id, offset); err != nil {
			dbdir.Abort(err)
		}
	}
	g.Logger.Infof(format, args...)
}

func (g replayGate) check(id, offset uint32) error {
	logs, err := dbdir.ValueLogs(g.opt.Dir)
	if err != nil {
		return err
	}
	path := dbdir.LogPath(filepath.Dir(logs[0]), uint64(id))
	newest := path == logs[len(logs)-1]
	if newest && g.torn {
		return cutTornEnd(path, int(offset))
	}
	_, err = checkLogFile(path, logCheck{newest: newest, from: int(offset)})
	return err
}

// cutTornEnd truncates the newest file at an entry with impossible lengths, as Badger does at any other unreadable
// entry. If that entry lies before from, where the replay begins, cutTornEnd reports corruption instead, because that
// part of the file was synced.
func cutTornEnd(path string, from int) error {
	var bad *logError
	if _, err := checkLogFile(path, logCheck{newest: true}); err != nil && (!errors.As(err, &bad) || bad.at < from) {
		return err
	}
	_, err := checkLogFile(path, logCheck{newest: true, from: from})
	if errors.As(err, &bad) {
		return os.Truncate(path, int64(bad.at))
	}
	return err
}

// logError reports corruption at an offset of a value log. It matches ErrCorrupt.
type logError struct {
	path, what string
	at         int
	size       int64
}

func (e *logError) Error() string {
	return fmt.Sprintf("%v: value log %s at offset %d of %d: %s", dbdir.ErrCorrupt, e.path, e.at, e.size, e.what)
}

func (e *logError) Unwrap() error { return dbdir.ErrCorrupt }

// checkLogFile checks one file and returns its size.
func checkLogFile(path string, c logCheck) (size int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	size = info.Size()
	if size <= dbdir.LogHeaderBytes {
		return size, nil // a crash interrupted its creation
	}
	if size > math.MaxUint32 { // Badger would end the process
		return size, fmt.Errorf("%w: value log %s has %d bytes", dbdir.ErrCorrupt, path, size)
	}
	size = min(size, dbdir.ContentEnd(f)+missingTailBytes) // the rest reads as zeros
	b, err := y.Mmap(f, false, size)
	if err != nil {
		return size, fmt.Errorf("map %s: %w", path, err)
	}
	defer func() {
		_ = y.Munmap(b) // a failure only wastes address space
		dbdir.AdviseDontNeed(f)
	}()
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("read value log %s: %v: %w", path, p, syscall.EIO)
		}
	}()
	at, what := c.findCorruption(b)
	if what != "" {
		return size, &logError{path: path, what: what, at: at, size: size}
	}
	return size, nil
}

// findCorruption checks the content of a file. It returns the offset of the corruption and a description, which is empty if there
// is none.
func (c logCheck) findCorruption(b []byte) (at int, what string) {
	at = dbdir.LogHeaderBytes
	if c.synced {
		if allZero(b[:at]) { // half of the header is random, and it is synced before the first entry
			return 0, "its header is zeroed"
		}
		var err error
		if c.cipher, err = newLogCipher(b, c.keys); err != nil {
			return 0, err.Error()
		}
	}
	at = max(at, c.from)
	if c.synced && c.from > 0 && !c.beginsCleanly(b) {
		return at, "the place where the replay begins cannot be read"
	}
	var before position
	for at < len(b) {
		e := c.cipher.readEntry(b, at)
		if e.state != entryWhole {
			return at, c.classify(b, at, before)
		}
		// The checksums are those of the encrypted bytes. With a wrong header, Badger would end the replay here.
		if c.cipher != nil && e.flags&flagTxnEnd != 0 && !c.cipher.endsTransaction(b[:at+e.size]) {
			return 0, "its header does not decrypt its entries"
		}
		before.pass(e)
		at += e.size
	}
	return at, ""
}

// beginsCleanly reports whether a transaction ends at c.from, and a whole entry or nothing follows. Otherwise corruption
// before c.from may reach beyond it, where classify would take it for a torn write.
func (c logCheck) beginsCleanly(b []byte) bool {
	if c.from > len(b) || !c.cipher.endsTransaction(b[:c.from]) {
		return false
	}
	return allZero(b[c.from:]) || c.cipher.readEntry(b, c.from).state == entryWhole
}

// position holds the timestamps of the transactions before an offset of a value log; 0 means none.
type position struct {
	open uint64 // of the transaction that has begun but not ended
	last uint64 // of the last one that has ended
}

func (p *position) pass(e entry) {
	switch {
	case e.flags&flagTxnEnd != 0:
		p.open, p.last = 0, e.stamp
	case e.flags&flagTxn != 0:
		p.open = e.stamp
	}
}

// classify decides whether an unreadable entry at offset at is corruption, and returns a description of it. The result is
// empty if the entry belongs to a write that a crash has torn.
//
// In a torn write, any disk sectors can be missing, which then read as zeros, and so can the end. An entry with a
// wrong checksum but without a sector of zeros is therefore corruption. A torn write is also the last one. If an entry of
// a later transaction follows, the write was acknowledged and has lost data since.
func (c logCheck) classify(b []byte, at int, before position) string {
	e := c.cipher.readEntry(b, at)
	switch {
	case e.state == entryInvalid:
		return "an entry has invalid lengths"
	case !c.newest: // Badger syncs a file before it creates the next one
		return "an entry cannot be read although newer files follow"
	case !c.synced:
		return ""
	}
	if content := len(bytes.TrimRight(b, "\x00")); len(b)-content >= missingTailBytes {
		if content <= at {
			return ""
		}
		b = b[:content]
		e = c.cipher.readEntry(b, at)
	}

	// stamp is the timestamp of the torn transaction. Only entries of this transaction may follow.
	stamp, known := before.open, before.open != 0
	hole := missingSector(b, at, at+e.size)
	switch {
	case e.state == entryTruncated && c.cipher.endsTransaction(b):
		return "an entry cannot be read although its write was completed"
	case e.state == entryTruncated:
		stamp, known = 0, true // no entry can follow, because the file ends within this one
	case hole < 0:
		return "an entry does not match its checksum"
	case known:
	case at+e.keyEnd <= hole:
		stamp, known = e.stamp, true
	case hole == at && at%sectorBytes != 0:
		// The sector still has its content from before this write, so the write was not acknowledged.
	case before.last != 0:
		// No remaining data identifies the transaction that began here, so its timestamp is taken to be the next one.
		// Badger skips a timestamp only when it opens a database. A torn write right after an open is therefore
		// reported as corruption, which is the safe choice.
		stamp, known = before.last+1, true
	}
	for i, work := at+1, 0; i < len(b) && work < searchBytes; i++ {
		if !likelyEntry(b[i:]) {
			continue
		}
		e := c.cipher.readEntry(b, i)
		work += e.size
		if e.state != entryWhole {
			continue
		}
		if !known {
			stamp, known = e.stamp, true
		}
		if e.stamp != stamp {
			return "an entry cannot be read although newer ones follow"
		}
		i += e.size - 1
	}
	return ""
}

// missingSector returns the offset of the first sector in b[from:to] that reads as zeros, or -1. Of the first and the
// last sector, only the part within b[from:] counts.
func missingSector(b []byte, from, to int) int {
	for at := from; at < min(to, len(b)); {
		end := min(at-at%sectorBytes+sectorBytes, len(b))
		if allZero(b[at:end]) {
			return at
		}
		at = end
	}
	return -1
}

func allZero(b []byte) bool { return len(bytes.TrimLeft(b, "\x00")) == 0 }

// checkReplayedPart decides whether the error found, which checkLogFile returned for a synced value log, can be
// ignored. It returns nil if the corruption lies before the start of the replay and the replayed part is intact. Badger
// reads an earlier entry only if a key still points to it, and verifies it then, so a corrupt entry that was deleted is
// harmless.
func checkReplayedPart(opt badger.Options, c logCheck, found error) error {
	bad, ok := errors.AsType[*logError](found)
	if !ok || bad.at < dbdir.LogHeaderBytes { // Badger reads the header of every file
		return found
	}
	head, err := storedHead(opt)
	if err != nil {
		return errors.Join(found, err)
	}
	c.from = int(head.Offset + head.Len)
	switch first := dbdir.LogPath(opt.Dir, uint64(head.Fid)); {
	case bad.path < first:
		return nil
	case bad.path > first || bad.at >= c.from:
		return found
	}
	_, err = checkLogFile(bad.path, c)
	return err
}

// storedHead returns the last entry of the value log that the tables of a closed database cover. A replay begins after it.
// It is zero if there are no tables.
func storedHead(opt badger.Options) (head badgerhook.ValuePointer, err error) {
	tables, err := table.Named(opt)
	if err != nil {
		return head, err
	}
	var newest uint64
	for _, t := range tables {
		found, version, err := t.Head()
		if err != nil {
			return head, err
		}
		if version > newest || version == newest && found.Before(head) {
			head, newest = found, version
		}
	}
	return head, nil
}
