package consensus

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// maxChunkShare is the most that one large command takes of the maxFlight entries in flight. So the state machine
	// stages at most two of the largest at a time.
	maxChunkShare = maxFlight / 2
	// nearChunks is how many chunks of one command are in flight if a quorum is near. More would delay small writes.
	nearChunks = 4
)

// chunkWindow returns how many chunks of cmd may be in flight, and its share of queue.chunks. If the quorum is far,
// large commands may fill the pipes, or the round trip would limit their rate.
func (c *Consensus) chunkWindow(cmd []byte) (chunks int, share int64) {
	if _, distance, _ := c.quickestQuorum(c.raft.CurrentTerm(), ack.distance); distance < farQuorum {
		return nearChunks, maxChunkShare
	}
	chunks = min(max(1, len(cmd)/maxBatchBytes), maxChunkShare)
	return chunks, int64(chunks)
}

// proposeChunks proposes a command in parts. The parts before the last one change nothing that a reader can
// see, so the outcome of the command is the outcome of the last part.
func (c *Consensus) proposeChunks(ctx context.Context, cmd []byte, start time.Time) outcome {
	inFlight, share := c.chunkWindow(cmd)
	if c.queue.chunks.Acquire(ctx, share) != nil { // the holders return when the server stops
		err := noLeader(context.Cause(ctx), "the request timed out before the leader could propose the write")
		return outcome{err: err}
	}
	defer c.queue.chunks.Release(share)
	timing := Timing{Queue: time.Since(start)}
	sealed := time.Now()
	fail := func(err error) outcome {
		timing.Replicate = time.Since(sealed)
		return outcome{timing: timing, err: err}
	}
	id := rand.Uint64()
	window := make([]raft.ApplyFuture, 0, inFlight)
	seq := 0
	for ; len(cmd) > maxBatchBytes; seq++ {
		part := c.cfg.Envelope.Chunk(id, seq, false, cmd[:maxBatchBytes])
		cmd = cmd[maxBatchBytes:]
		if len(window) == inFlight {
			if err := c.waitChunk(ctx, window[0]); err != nil {
				return fail(err)
			}
			window = append(window[:0], window[1:]...)
		}
		window = append(window, c.raft.Apply(part, c.enqueueTimeout(ctx)))
	}
	for _, f := range window {
		if err := c.waitChunk(ctx, f); err != nil {
			return fail(err)
		}
	}
	results, index, err := c.apply(ctx, c.cfg.Envelope.Chunk(id, seq, true, cmd), 1)
	if err != nil {
		return fail(err)
	}
	timing.Replicate, timing.Index = time.Since(sealed), index
	return outcome{result: results[0], timing: timing}
}

// waitChunk waits for a part that does not commit the command. If it fails, the last part was never proposed,
// so nothing was applied.
func (c *Consensus) waitChunk(ctx context.Context, f raft.ApplyFuture) error {
	ctx, cancel := context.WithTimeout(ctx, maxEntryWait)
	defer cancel()
	if err := c.waitFuture(ctx, f.Error); err != nil {
		return noLeader(err, "the leader could not store the whole write, and nothing of it was applied; try again")
	}
	return nil
}
