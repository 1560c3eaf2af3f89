package supervisor

import (
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/tree"
)

// DatabaseConfig describes a database to its Supervisor.
type DatabaseConfig struct {
	// Name of the database within its store, for errors.
	Name string

	// Dir is the directory with the value log.
	Dir string

	// DropLog is Tree.DropLog.
	DropLog func() (dropped bool, err error)

	// LevelZero is Tree.LevelZero. Writes wait while level 0 has MaxLevelZero tables or more, because each read
	// searches all of them.
	LevelZero    func() int
	MaxLevelZero int
	// Burst, if not nil, raises MaxLevelZero for big commits. It must be that of the database's Tree.
	Burst *tree.Burst
	// Merged, if not nil, is Tree.Merged. A write that waits for level 0 does not count as hanging while it rises. After
	// a burst, that wait can exceed any timeout on a slow machine, and would do so again at each start.
	Merged func() uint64

	// NewestLog is Tree.NewestLog for a database without SyncWrites, and otherwise nil.
	NewestLog func() uint32

	// LogFileBytes, if not 0, is the length to which the newest value-log file is extended (see extend).
	LogFileBytes int64

	// Round, if not nil, is called with true when a round of collection begins, and with false when it ends.
	Round func(begins bool)

	// Close closes the database. The Supervisor calls it when no other call is in progress.
	Close func() error
}

// Database tracks the calls of a database and detects writes that hang.
type Database struct {
	supervisor *Supervisor
	cfg        DatabaseConfig

	// life is held for reading by each call, and for writing while the database is closed or replaced.
	life sync.RWMutex

	mu      sync.Mutex
	writing int       // writes in progress
	moved   time.Time // when a write last ended, or began while no other was in progress

	writes    atomic.Uint64
	collected atomic.Uint64 // value-log files removed

	collection collection
	syncedLogs atomic.Uint64 // the value-log files with lower ids have a durable header
}

// Add registers a database with s. It must be called before Start.
func (s *Supervisor) Add(cfg DatabaseConfig) *Database {
	d := &Database{supervisor: s, cfg: cfg, collection: collection{ended: time.Now(), idle: true}}
	s.databases = append(s.databases, d)
	return d
}

// Usable returns the error that Enter would return, without blocking.
func (d *Database) Usable() error {
	if err := d.supervisor.Err(); err != nil {
		return err
	}
	if d.supervisor.closing.Load() {
		return ErrClosed
	}
	return nil
}

// Enter begins a call of the database. The database stays open until Leave. Enter returns an error if the Supervisor has
// failed or is closed.
func (d *Database) Enter() error {
	if err := d.Usable(); err != nil {
		return err
	}
	d.life.RLock()
	if err := d.Usable(); err != nil {
		d.life.RUnlock()
		return err
	}
	return nil
}

// Leave ends a call that Enter has begun.
func (d *Database) Leave() { d.life.RUnlock() }

// Write runs f, which writes to the database. The caller must be between Enter and Leave. An error of f makes the
// Supervisor fail. If the Supervisor fails during f, Write returns that failure even if f succeeds, because the next start
// may not find what f has written.
func (d *Database) Write(what string, f func() error) error {
	if err := d.watched(func() error {
		if err := d.awaitLevelZero(); err != nil {
			return err
		}
		if err := f(); err != nil {
			return err
		}
		return d.syncNewLog()
	}); err != nil {
		return d.supervisor.Fail(fmt.Errorf("%s %s: %w", d.cfg.Name, what, err))
	}
	return d.supervisor.Err()
}

// checkPeriod is the interval at which a waiting write checks level 0.
const checkPeriod = 10 * time.Millisecond

// awaitLevelZero waits until level 0 is not full.
func (d *Database) awaitLevelZero() error {
	for merged := uint64(0); d.levelZeroFull(); {
		if d.cfg.Merged != nil && d.cfg.Merged() != merged {
			merged = d.cfg.Merged()
			d.progress(0)
		}
		select {
		case <-time.After(checkPeriod):
		case <-d.supervisor.failed:
			return d.supervisor.Err()
		}
	}
	return nil
}

// LevelZero counts the tables on level 0.
func (d *Database) LevelZero() int { return d.cfg.LevelZero() }

// watched runs f, counts it as a write, and lets the Supervisor detect if it hangs.
func (d *Database) watched(f func() error) error {
	d.progress(1)
	defer d.progress(-1)
	defer d.writes.Add(1)
	return f()
}

// progress records that n writes have begun, or have ended if n is negative. 0 records that a write has advanced.
func (d *Database) progress(n int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.writing == 0 || n <= 0 {
		d.moved = time.Now()
	}
	d.writing += n
}

// Pending returns the number of writes in progress, and for how long none of them has ended.
func (d *Database) Pending() (n int, still time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.writing == 0 {
		return 0, 0
	}
	return d.writing, time.Since(d.moved)
}

// Replace waits for the calls in progress and then runs f, which may replace the database. f counts as a write.
func (d *Database) Replace(what string, f func() error) error {
	d.life.Lock()
	defer d.life.Unlock()
	if err := d.Usable(); err != nil {
		return err
	}
	return d.Write(what, f)
}

// extend grows the newest value-log file to its final length, without writing data. It does nothing if another call is
// in progress.
//
// If a synced write grows a file, the disk needs a second step to store the new length. With the length set in advance,
// only the data has to be synced. Badger truncates the file to its content when it opens or closes it, or moves on to
// the next file.
// On ext4 the length goes through the journal, for which the writes of all files wait.
func (d *Database) extend() {
	if d.cfg.LogFileBytes == 0 || !d.life.TryLock() {
		return
	}
	defer d.life.Unlock()
	d.progress(1) // All calls wait now. If the disk hangs, the supervisor must notice it as for a write.
	defer d.progress(-1)
	logs, err := dbdir.ValueLogs(d.cfg.Dir)
	if err != nil || len(logs) == 0 || d.Usable() != nil {
		return
	}
	newest := logs[len(logs)-1]
	// Skip a nearly full file, where there is little to gain. Also skip a file without entries, whose header may not be
	// on disk yet: after a crash it would have zeros in place of the header, which counts as corruption.
	if info, err := os.Stat(newest); err == nil && info.Size() > dbdir.LogHeaderBytes && info.Size() < d.cfg.LogFileBytes*3/4 {
		_ = os.Truncate(newest, d.cfg.LogFileBytes) // after an error the file only stays slower
	}
}

// close closes the database when no call is in progress. After a failure of the Supervisor it does not wait and does
// nothing.
func (d *Database) close() error {
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for !d.life.TryLock() {
		select {
		case <-d.supervisor.failed:
			return nil
		case <-tick.C:
		}
	}
	defer d.life.Unlock()
	if d.supervisor.Err() != nil {
		return nil
	}
	// Badger writes during its Close. With corrupt tables or a hanging disk, it never returns.
	if err := d.supervisor.Await(func() error { return d.watched(d.cfg.Close) }); err != nil {
		return fmt.Errorf("close %s: %w", d.cfg.Name, err)
	}
	return nil
}

// DatabaseStats holds counters since the start and the current sizes of the files.
type DatabaseStats struct {
	LSMBytes       uint64 // table files on disk
	ValueLogBytes  uint64 // value-log files on disk
	Writes         uint64 // transactions written
	PendingWrites  int    // writes in progress
	CollectedFiles uint64 // value-log files removed
}

// Stats returns the counters and measures the files. A size that cannot be measured is 0.
func (d *Database) Stats() DatabaseStats {
	s := DatabaseStats{Writes: d.writes.Load(), CollectedFiles: d.collected.Load()}
	s.PendingWrites, _ = d.Pending()
	s.LSMBytes, _ = files.DirBytes(d.cfg.Dir, ".sst")
	s.ValueLogBytes, _ = files.DirBytes(d.cfg.Dir, ".vlog")
	return s
}

// levelZeroFull reports whether writes must wait for a compaction of level 0.
func (d *Database) levelZeroFull() bool {
	return d.cfg.Burst.Full(d.LevelZero(), d.cfg.MaxLevelZero, d.supervisor.affordsBurst)
}

// burstSpareBytes is the free space that a burst leaves beyond its needs, for the writes between two measurements.
const burstSpareBytes = 256 << 20

// affordsBurst reports whether level 0 can grow further, and then be compacted, without the disk counting as nearly full.
func (s *Supervisor) affordsBurst() bool {
	s.Full() // measures the free space and the reserve, which grows with level 0
	return s.FreeBytes() >= s.cfg.MinFreeBytes+4*s.reserve.Load()+burstSpareBytes
}

// Badger makes the name of a new value-log file durable, but without SyncWrites not its header. After a power cut the file
// can have its length and old blocks of the disk as its content, and Badger fails to open it. syncNewLog syncs the header
// before the first entry is written, and package recovery covers a power cut before that.

// syncNewLog syncs the newest value-log file, once. Badger has synced the older ones when it left them.
func (d *Database) syncNewLog() error {
	if d.cfg.NewestLog == nil {
		return nil
	}
	id := uint64(d.cfg.NewestLog())
	if d.syncedLogs.Load() > id {
		return nil
	}
	if err := files.Sync(dbdir.LogPath(d.cfg.Dir, id)); err != nil {
		return fmt.Errorf("sync a new value log: %w", err)
	}
	d.syncedLogs.Store(id + 1)
	return nil
}
