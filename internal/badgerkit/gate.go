package badgerkit

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/options"
	"github.com/dgraph-io/badger/v2/table"
)

// Options returns opt changed for the open that follows Recover. A compaction then verifies its tables before it reads
// them, and again before it deletes them. From a corrupt block, it would make a valid block with wrong or missing keys.
//
// fail is called for each error of a read of t, and for each error of a flush or a compaction, because Badger only logs
// these. The database must not be used any more then: the compaction may never end, and a write, Merge or DB.Close
// may hang. If writing a table takes longer than timeout, this counts as an error.
func (t *Tree) Options(opt badger.Options, timeout time.Duration, fail func(error)) badger.Options {
	t.fail = fail
	if t.fullSync == nil {
		t.fullSync = systemFullSync()
	}
	opt.ChecksumVerificationMode = options.NoVerification
	opt.Logger = &compactionGate{
		Logger: opt.Logger, tree: t, timeout: timeout, syncWrites: opt.SyncWrites,
		written: written{dir: opt.Dir, timeout: timeout, sync: t.fullSync},
		// Bigger blocks would take too long to unpack.
		fitsBlocks: opt.BlockSize == blockBytes && opt.Compression == options.None && len(opt.EncryptionKey) == 0,
	}
	return opt
}

// compactionGate is a logger that verifies the tables of compactions, and stops them at an error. Badger has no
// hooks for this, but it logs a message between the choice of a compaction's tables and their reading, and another
// one between the writing of the new tables and the deletion of the old ones. It logs them in the goroutine of the
// compaction, so a logger can block it or end it.
type compactionGate struct {
	badger.Logger
	tree       *Tree
	timeout    time.Duration
	syncWrites bool
	fitsBlocks bool // the size of blocks follows the size of the indexes
	failed     atomic.Bool
	written    written
}

const compactionMessage = "[Compactor: %d] Running compaction: %+v for level: %d"

// finalMessages lists prefixes of messages about errors after which Badger tries again. Badger then leaves an
// incomplete table or an incomplete change of the manifest behind, which the next start would report as corruption. The last
// message comes from the goroutine of the compaction, also in a merge, before anything else is written.
var finalMessages = []string{"Failure while flushing memtable", "ERROR while syncing level directory", "[Compactor: %d] LOG Compact FAILED"}

func (g *compactionGate) Errorf(format string, args ...any) {
	g.Logger.Errorf(format, args...)
	g.haltIfFinal(format, args)
}

func (g *compactionGate) Warningf(format string, args ...any) {
	g.Logger.Warningf(format, args...)
	g.haltIfFinal(format, args)
}

func (g *compactionGate) haltIfFinal(format string, args []any) {
	if slices.ContainsFunc(finalMessages, func(m string) bool { return strings.HasPrefix(format, m) }) {
		g.halt(errors.New(strings.TrimSpace(fmt.Sprintf(format, args...))))
	}
}

func (g *compactionGate) Debugf(format string, args ...any) {
	switch format {
	case logWrittenMessage:
		g.syncLog()
	case attemptMessage:
		g.tree.Burst.Wait()
	case outputMessage:
		g.tree.Burst.Wait() // before begin, because other compactions wait for a table that has begun
		if keys, _ := args[0].(uint64); keys > 0 {
			g.written.begin()
		}
	case outputsMessage:
		g.halt(g.written.wait())
		g.halt(g.verify(0, allLevels)) // the message does not name the level
	}
	g.Logger.Debugf(format, args...)
}

func (g *compactionGate) Infof(format string, args ...any) {
	switch {
	case format == openedMessage:
		g.written.reset()
	case format == flushMessage:
		g.halt(nil)
		g.fitBlocks()
		g.written.begin()
		g.holdManifest()
	case strings.HasPrefix(format, compactionMessage):
		level, _ := args[2].(int)
		if err := g.verify(level, 2); err != nil {
			g.tree.fail(err)
			runtime.Goexit()
		}
	}
	g.Logger.Infof(format, args...)
}

// halt blocks the calling goroutine forever after the first error, and later every other goroutine that would change
// the manifest. The last change in the manifest may be incomplete. The next start ignores an incomplete change only
// at the end of the manifest, so nothing may be appended to it. DB.Close waits for the blocked goroutines, so the
// next start never takes the remaining files for those of a clean close.
func (g *compactionGate) halt(err error) {
	if err != nil {
		g.failed.Store(true)
		g.tree.fail(err)
	}
	if g.failed.Load() {
		select {}
	}
}

// allLevels is greater than the number of Badger's levels.
const allLevels = 100

// attachPoll is the interval at which a compaction checks whether the open of its database has ended.
const attachPoll = 5 * time.Millisecond

// verify verifies the tables that running compactions read in n levels, beginning with first.
func (g *compactionGate) verify(first, n int) error {
	// Count only the pauses, because the process may have been suspended for longer than timeout.
	for waited := time.Duration(0); g.tree.open.Load() == nil; waited += attachPoll {
		if waited > g.timeout {
			return errors.New("a compaction was stopped: the database did not finish opening")
		}
		<-time.After(attachPoll)
	}
	in := g.tree.open.Load()
	var pinned []*table.Table
	for _, l := range in.levels[first:min(first+n, len(in.levels))] {
		pinned = in.pinCompacted(pinned, l)
	}
	defer unpin(pinned)
	if err := in.eachLive(pinned, func(t *liveTable) error { return t.verifyWithIndex(t.blocks) }); err != nil {
		return g.tree.failed(fmt.Errorf("a compaction was stopped: %w", err))
	}
	return nil
}

// fitBlocks chooses the size of new blocks.
func (g *compactionGate) fitBlocks() {
	in := g.tree.open.Load()
	if !g.fitsBlocks || in == nil {
		return
	}
	pinned := in.pinAll()
	defer unpin(pinned)
	var blocks, keys, tables int64
	for _, t := range pinned {
		tables += t.Size()
		for _, b := range tableBlocks(t) {
			blocks++
			keys += int64(len(b.Key))
		}
	}
	in.setBlockBytes(blockBytesFor(blocks, keys, tables))
}
