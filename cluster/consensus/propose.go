package consensus

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	// MaxEntryBytes bounds the payload of a Raft entry. It is a constant of the
	// format, equal on every node.
	MaxEntryBytes = 256 << 10
	// MaxCommandBytes bounds one command. Propose rejects a larger one.
	MaxCommandBytes = 64 << 20

	// Limits of the bytes that the Envelope adds to an entry, and to each command in it.
	batchOverheadBytes = 4 << 10
	perCommandBytes    = 16

	maxBatchBytes    = MaxEntryBytes - batchOverheadBytes
	maxBatchCommands = 2048

	// proposeWindow is how many entries of shared commands are in flight at once if a quorum is near. The next entry is
	// written while the previous one is acknowledged, applied and returned.
	proposeWindow = 2
	// farQuorum is the distance from which commands don't wait for the entries in flight. Up to maxFlight entries then follow
	// each other, at least minSpacing apart unless they are full.
	farQuorum  = 4 * time.Millisecond
	minSpacing = 2 * time.Millisecond
	// lightLoad and fullBatch decide whether a second entry is proposed while one is in flight. With fewer
	// than lightLoad commands in flight, a new command is proposed at once. Otherwise new commands wait until
	// those in flight are done, or until fullBatch commands or a full entry wait. Each entry costs every server a round of
	// work, so a busy cluster is faster with few large entries.
	lightLoad = 4
	fullBatch = 128
	// maxGather bounds how long gather waits for more commands after an entry. If a wait was useless, gather skips the
	// wait for the next entries, at most maxSkips of them.
	maxGather = 10 * time.Millisecond
	maxSkips  = 63
)

// Timing reports how long the parts of a proposal took, and the index of its entry.
type Timing struct {
	// Queue is the time from Propose until the entry was proposed.
	Queue time.Duration
	// Replicate is the time from then until the state machine's result.
	Replicate time.Duration
	// Index is the log index of the entry that carried the command, or its last part.
	Index uint64
}

const (
	// The states of a proposal. A proposal leaves stateQueued exactly once.
	stateQueued int32 = iota
	stateProposed
	stateAbandoned
)

type proposal struct {
	cmd    []byte
	bytes  int // that cmd takes in an entry
	queued time.Time
	state  atomic.Int32
	done   chan outcome // buffered, so that finish never blocks
}

type outcome struct {
	result any
	timing Timing
	err    error
}

// queue holds the commands that wait for an entry.
type queue struct {
	mu               sync.Mutex
	waiting          []*proposal
	waitingBytes     int
	entriesInFlight  int
	commandsInFlight int // in those entries
	wanted           int // when so many commands wait, gathered gets a token
	gathered         chan struct{}
	skip             int           // how many more calls of gather don't wait
	skips            int           // skip after the last useless wait; 0 after a useful one
	spacing          time.Duration // between two entries; 0 while a quorum is near
	took             time.Duration // of the last entry; the spacing spreads the entries in flight over that time
	spaced           bool          // the spacing after the last entry has not passed yet
	wake             chan struct{} // holds a token while an entry is due
	inflight         atomic.Int64  // bytes of the commands that have no result yet
	limit            int64
	chunks           *semaphore.Weighted // see chunkWindow
}

func (q *queue) init(limit int64) {
	q.limit = limit
	q.wake = make(chan struct{}, 1)
	q.gathered = make(chan struct{}, 1)
	q.chunks = semaphore.NewWeighted(maxFlight)
}

// admit reserves n bytes. A command is always admitted if no other is in flight.
func (q *queue) admit(n int64) bool {
	if q.inflight.Add(n) <= q.limit {
		return true
	}
	if q.inflight.Add(-n) > 0 {
		return false
	}
	q.inflight.Add(n)
	return true
}

func (q *queue) push(p *proposal) {
	p.bytes = len(p.cmd) + perCommandBytes
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting, q.waitingBytes = append(q.waiting, p), q.waitingBytes+p.bytes
	if len(q.waiting) == q.wanted {
		wait.Signal(q.gathered)
	}
	q.wakeLocked()
}

// dueLocked reports whether the waiting commands should be proposed now.
func (q *queue) dueLocked() bool {
	full := q.waitingBytes >= maxBatchBytes
	switch {
	case len(q.waiting) == 0:
		return false
	case q.spacing > 0:
		return q.entriesInFlight < maxFlight && (full || !q.spaced)
	}
	return q.entriesInFlight < proposeWindow && (full || q.commandsInFlight < lightLoad || len(q.waiting) >= fullBatch)
}

// wakeLocked wakes a proposer if an entry is due.
func (q *queue) wakeLocked() {
	if q.dueLocked() {
		wait.Signal(q.wake)
	}
}

// abandon gives up a command that waits for an entry, and frees its memory. It returns false if the command is in an entry
// already.
//
// An abandoned proposal stays in the queue, but without its command. That matters while the disk hangs, because the
// queue then grows with every retry of a client.
func (q *queue) abandon(p *proposal) bool {
	if !p.state.CompareAndSwap(stateQueued, stateAbandoned) {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.inflight.Add(-int64(len(p.cmd)))
	p.cmd = nil
	return true
}

// gather delays the next entry, so that the clients that have just got their results can add their next commands to it.
// The last entry had n commands and lasted for took. gather returns once n commands are waiting, or after took or
// maxGather, whichever is shorter.
//
// Clients that write in a loop send their next commands at once. If these share an entry, all servers write and apply
// fewer entries, and the clients get their results sooner. But commands that arrive independently of the results would
// only be delayed. gather detects that case, in which commands arrive no faster after an entry than during it, and
// skips the wait for the next entries. A single command after each burst looks like a returning client, so it is
// delayed, by maxGather at most.
func (q *queue) gather(n int, took time.Duration) {
	q.mu.Lock()
	during := len(q.waiting)
	if during >= n || q.skip > 0 {
		q.skip = max(0, q.skip-1)
		q.mu.Unlock()
		return
	}
	select {
	case <-q.gathered: // from an earlier call
	default:
	}
	q.wanted = n
	q.mu.Unlock()

	began := time.Now()
	select {
	case <-q.gathered:
	case <-time.After(min(took, maxGather)):
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	after, waited := len(q.waiting)-during, time.Since(began)
	if after > 0 && 2*time.Duration(after)*took > 3*time.Duration(during)*waited { // 1.5 times as fast
		q.skips = 0
		return
	}
	q.skips = min(2*q.skips+1, maxSkips)
	q.skip = q.skips
}

// take removes the commands of the next entry from the queue and marks them as proposed. It returns none only if
// no command waits.
func (q *queue) take() []*proposal {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.takeLocked()
}

// takeBatch is like take, for an entry that is in flight until batchDone. It returns nothing if the commands should
// wait for those in flight. Call takeBatch again after batchDone. distance is that of the nearest quorum.
func (q *queue) takeBatch(distance time.Duration) (batch []*proposal) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.spacing = 0; distance >= farQuorum {
		q.spacing = max(minSpacing, min(q.took/(maxFlight*3/4), distance/2))
	}
	if !q.dueLocked() {
		return nil
	}
	if batch = q.takeLocked(); len(batch) == 0 {
		return nil
	}
	q.entriesInFlight, q.commandsInFlight = q.entriesInFlight+1, q.commandsInFlight+len(batch)
	if q.spacing > 0 && !q.spaced {
		q.spaced = true
		time.AfterFunc(q.spacing, func() {
			q.mu.Lock()
			defer q.mu.Unlock()
			q.spaced = false
			q.wakeLocked()
		})
	}
	q.wakeLocked()
	return batch
}

// batchDone records that an entry of n commands, which lasted for took, is no longer in flight.
func (q *queue) batchDone(n int, took time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.entriesInFlight, q.commandsInFlight, q.took = q.entriesInFlight-1, q.commandsInFlight-n, took
}

func (q *queue) takeLocked() (batch []*proposal) {
	size, n := 0, 0
	for _, p := range q.waiting {
		if len(batch) > 0 && (size+p.bytes > maxBatchBytes || len(batch) == maxBatchCommands) {
			break
		}
		n, q.waitingBytes = n+1, q.waitingBytes-p.bytes
		if p.state.CompareAndSwap(stateQueued, stateProposed) {
			batch = append(batch, p)
			size += p.bytes
		}
	}
	q.waiting = slices.Delete(q.waiting, 0, n)
	return batch
}

// Propose replicates one command and returns the state machine's result. Commands of concurrent callers share
// entries. A command that is too large for one entry travels in chunks. On a new leader that is not ready yet,
// Propose waits until it is.
//
// The error is a *kv.Error with the exact outcome. If ctx ends while the command waits in the queue, it was not
// applied. If ctx ends after the command was passed to raft, the outcome is unknown.
//
// Propose may return before the outcome is decided, and still use cmd. So the caller must never modify cmd.
func (c *Consensus) Propose(ctx context.Context, cmd []byte) (result any, timing Timing, err error) {
	if len(cmd) > MaxCommandBytes {
		return nil, Timing{}, kv.NotApplied(kv.CodeTooLarge,
			"the request needs a command of %d bytes; the limit is %d", len(cmd), MaxCommandBytes)
	}
	start := time.Now()
	if _, err := c.AwaitReady(ctx); err != nil {
		c.metrics.proposed(err)
		return nil, Timing{Queue: time.Since(start)}, err
	}
	if !c.queue.admit(int64(len(cmd))) {
		err := kv.NotApplied(kv.CodeOverloaded,
			"the writes in flight on this node have reached the limit max-inflight-bytes; try again")
		err.RetryAfter = retryAfter
		c.metrics.proposed(err)
		return nil, Timing{}, err
	}
	if !needsChunks(cmd) {
		s := c.staged(cmd, start)
		s.Propose()
		return s.Result(ctx)
	}
	// A later use of cmd, even of its length, would keep the command in memory while it is applied.
	defer c.queue.inflight.Add(-int64(len(cmd)))
	return c.report(c.proposeChunks(ctx, cmd, start), start)
}

// needsChunks reports whether cmd is too large for one entry.
func needsChunks(cmd []byte) bool { return len(cmd)+perCommandBytes > maxBatchBytes }

// report counts a proposal that began at start in the metrics, and returns the results of Propose.
func (c *Consensus) report(o outcome, start time.Time) (result any, timing Timing, err error) {
	c.metrics.proposed(o.err)
	if o.err == nil {
		c.metrics.proposeSeconds.Observe(time.Since(start).Seconds())
	}
	return o.result, o.timing, o.err
}

// runProposer takes waiting commands from the queue, proposes them as one entry and delivers the results.
// maxFlight proposers run at the same time.
func (c *Consensus) runProposer() {
	for {
		select {
		case <-c.queue.wake:
		case <-c.ctx.Done():
			c.failQueued()
			return
		}
		for {
			_, distance, _ := c.quickestQuorum(c.raft.CurrentTerm(), ack.distance)
			batch := c.queue.takeBatch(distance)
			if len(batch) == 0 {
				break
			}
			began := time.Now()
			c.echo.Store(isEcho(batch, c.lastBatch.Load()))
			c.proposeBatch(batch)
			c.lastBatch.Store(new(time.Now()))
			if len(batch) >= lightLoad && distance < farQuorum {
				c.queue.gather(len(batch), time.Since(began))
			}
			c.queue.batchDone(len(batch), time.Since(began))
		}
	}
}

// failQueued fails the commands that still wait when the node shuts down.
func (c *Consensus) failQueued() {
	for batch := c.queue.take(); len(batch) > 0; batch = c.queue.take() {
		c.finish(batch, func(int) outcome { return outcome{err: noLeader(errStopping, "this node is shutting down")} })
	}
}

// finish delivers the results of a batch and releases its bytes.
func (c *Consensus) finish(batch []*proposal, of func(i int) outcome) {
	for i, p := range batch {
		c.queue.inflight.Add(-int64(len(p.cmd)))
		p.done <- of(i)
	}
}

func (c *Consensus) proposeBatch(batch []*proposal) {
	if _, ready := c.Ready(); !ready {
		// The node stopped leading while the commands waited. None of them was proposed.
		c.finish(batch, func(int) outcome {
			return outcome{err: noLeader(nil, "leadership was lost before the write was proposed; try again")}
		})
		return
	}
	cmds := make([][]byte, len(batch))
	for i, p := range batch {
		cmds[i] = p.cmd
	}
	sealed := time.Now()
	entry := c.cfg.Envelope.Batch(cmds)
	c.metrics.batchCommands.Observe(float64(len(batch)))
	c.metrics.batchBytes.Observe(float64(len(entry)))
	results, index, err := c.apply(c.ctx, entry, len(batch))
	took := time.Since(sealed)
	c.finish(batch, func(i int) outcome {
		o := outcome{err: err, timing: Timing{Queue: sealed.Sub(batch[i].queued), Replicate: took, Index: index}}
		if err == nil {
			o.result = results[i]
		}
		return o
	})
}

// apply proposes one entry and waits for its results. Their number must be want. The error is a *kv.Error with
// the exact outcome. apply waits for maxEntryWait at most, because a future may never resolve; the outcome is
// then unknown.
func (c *Consensus) apply(ctx context.Context, entry []byte, want int) ([]any, uint64, error) {
	if len(entry) > MaxEntryBytes {
		return nil, 0, kv.NotApplied(kv.CodeInternal,
			"an entry of %d bytes was built; the limit is %d", len(entry), MaxEntryBytes)
	}
	ctx, cancel := context.WithTimeout(ctx, maxEntryWait)
	defer cancel()
	future := c.raft.Apply(entry, c.enqueueTimeout(ctx))
	if err := c.waitFuture(ctx, future.Error); err != nil {
		return nil, 0, proposalError(err,
			"the write was proposed, but whether it was committed is not known; read before trying again, or retry it with its idempotency key")
	}
	results, ok := future.Response().([]any)
	if !ok || len(results) != want {
		return nil, 0, kv.Unknown(fmt.Errorf("the result of entry %d from the state machine is a %T", future.Index(), future.Response()),
			"the write was committed, but its result is unknown")
	}
	return results, future.Index(), nil
}

// maxEntryWait bounds the wait for an entry. Every caller has a shorter deadline of its own. This one frees the
// proposer for other entries.
const maxEntryWait = 30 * time.Second
