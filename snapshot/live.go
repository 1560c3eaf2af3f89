package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
)

// An open stream keeps overwritten values on disk, so its time is limited: the engine ends it after streamGrace and the
// time that a follower needs at minStreamRate.
const (
	streamGrace   = 30 * time.Minute
	minStreamRate = 256 << 10 // bytes per second
)

var errStreamClosed = errors.New("snapshot stream was closed")

// liveStream streams the content of the current database as of one commit, which it reads while the consumer reads the
// stream. One goroutine produces it. The stream ends when all is read, on the first error, when the consumer closes it
// or stops reading, and when the store switches or closes.
type liveStream struct {
	store  *Store
	header Header
	pr     *io.PipeReader
	pw     *io.PipeWriter
	// stall ends the stream if the consumer stops reading.
	stall *time.Timer
	// released is closed after the engine reader is closed.
	released chan struct{}
	// life ends when the stream is ended early. Its cause is the reason.
	life   context.Context
	cancel context.CancelCauseFunc
	// reader is nil until the content is captured.
	reader atomic.Pointer[engine.Reader]
}

// openLive captures the current content and returns its stream. The header contains the exact size.
func (s *Store) openLive(name string) (*liveStream, error) {
	pr, pw := io.Pipe()
	st := &liveStream{store: s, pr: pr, pw: pw, released: make(chan struct{})}
	st.life, st.cancel = context.WithCancelCause(context.Background())
	s.mu.Lock()
	err := s.usableLocked()
	switch {
	case err != nil:
	case s.current.name != name:
		err = kv.Errorf(kv.CodeNotFound, "no snapshot %q", name)
	case s.source == nil:
		err = kv.Errorf(kv.CodeNotReady, "the state machine is not open yet")
	}
	if err != nil {
		s.mu.Unlock()
		return nil, fmt.Errorf("open snapshot: %w", err)
	}
	// Register the stream before the capture, so that Switch and Close can end it.
	s.streams[st] = struct{}{}
	source, newest := s.source, s.current.label.Index
	s.mu.Unlock()

	if err := st.capture(source, newest); err != nil {
		st.stop(err)
		s.failIfCorrupt(err)
		s.mu.Lock()
		delete(s.streams, st)
		s.mu.Unlock()
		return nil, fmt.Errorf("open snapshot: %w", err)
	}
	st.stall = time.AfterFunc(s.cfg.StallTimeout, func() { st.stop(ErrStalled) })
	go st.run()
	return st, nil
}

// capture opens the content, gets its label and measures the stream. On an error it closes the reader.
func (st *liveStream) capture(source Source, newest uint64) (err error) {
	// Invariant (label fits content): one capture returns both the label and the only reader of the content.
	label, reader, err := source.Capture()
	if err != nil {
		return err
	}
	st.reader.Store(reader)
	defer func() {
		if err != nil {
			st.release()
		}
	}()
	if label.Index < newest {
		return kv.Errorf(kv.CodeInternal, "captured index %d is below snapshot %d", label.Index, newest)
	}
	st.header = Header{Label: label}
	began := time.Now()
	// Only the speed of this server's disk limits the time of the measurement.
	reader.Extend(24 * time.Hour)
	if st.store.suspect.Swap(false) {
		err = st.store.verifyContent(st.life, reader)
	}
	if err := cmp.Or(context.Cause(st.life), err); err != nil {
		return err
	}
	sum, err := WriteStream(nil, st.header, st) // it only counts
	if err != nil {
		return err
	}
	st.header.Size = sum.Bytes
	reader.Extend(time.Since(began) + streamGrace + time.Duration(sum.Bytes/minStreamRate)*time.Second)
	return nil
}

// Export exports the records. It stops between two records if the stream is ended early.
func (st *liveStream) Export(fn func(engine.Record) error) error {
	return st.reader.Load().Export(func(r engine.Record) error {
		if st.life.Err() != nil {
			return context.Cause(st.life)
		}
		return fn(r)
	})
}

func (st *liveStream) run() {
	sum, err := WriteStream(st.pw, st.header, st)
	if err == nil && sum.Bytes != st.header.Size {
		err = kv.Errorf(kv.CodeInternal, "snapshot stream has %d bytes, %d were counted", sum.Bytes, st.header.Size)
	}
	if err != nil {
		st.store.log.Debug("snapshot stream ended early", "error", err)
		st.store.failIfCorrupt(err)
	}
	st.release()
	_ = st.pw.CloseWithError(err)
}

func (st *liveStream) release() {
	st.reader.Load().Close()
	close(st.released)
}

// stop ends the stream with cause, unless it was ended before.
func (st *liveStream) stop(cause error) {
	st.cancel(cause)
	_ = st.pw.CloseWithError(context.Cause(st.life))
}

// Read returns the stream's bytes. It returns io.EOF only after the end record.
func (st *liveStream) Read(p []byte) (int, error) {
	st.stall.Stop()
	n, err := st.pr.Read(p)
	if err == nil {
		st.stall.Reset(st.store.cfg.StallTimeout)
	}
	return n, err
}

// NotInstalled tells the store that the receiver has not installed the stream. The content may be to blame, so the
// store verifies it before the next stream.
func (st *liveStream) NotInstalled() { st.store.suspect.Store(true) }

// Close ends the stream and blocks until its resources are released. It is idempotent.
func (st *liveStream) Close() error {
	st.stall.Stop()
	st.stop(errStreamClosed)
	_ = st.pr.CloseWithError(errStreamClosed)
	<-st.released
	st.store.mu.Lock()
	delete(st.store.streams, st)
	st.store.mu.Unlock()
	return nil
}

// endStreams ends all live streams and blocks until they have closed their readers. It does not wait for a stream whose
// capture is still running, because Capture may be waiting for the calling goroutine. Such a stream closes its reader
// as soon as it gets it.
func (s *Store) endStreams(cause error) {
	s.mu.Lock()
	all := slices.Collect(maps.Keys(s.streams))
	s.mu.Unlock()
	for _, st := range all {
		st.stop(cause)
		if st.reader.Load() != nil {
			<-st.released
		}
	}
}

// verifyContent lets the source check the content of r, if there is a source.
//
// Invariant (corruption does not spread): the checksums of a stream are computed from the data that the sender has read,
// so they do not show records that its disk has lost.
func (s *Store) verifyContent(ctx context.Context, r *engine.Reader) error {
	s.mu.Lock()
	source := s.source
	s.mu.Unlock()
	if source == nil {
		return nil
	}
	// The state machine rejects the data of a newer version at the switch, and stops the server.
	if err := source.VerifyContent(ctx, r); err != nil && !errors.Is(err, kv.ErrUnknownVersion) {
		return fmt.Errorf("verify the content: %w", err)
	}
	return nil
}

// failIfCorrupt ends the process if err, an error of a read of the current database, reports corruption. raft would only log
// the error and try again, and no follower could catch up while this server leads.
func (s *Store) failIfCorrupt(err error) {
	if errors.Is(err, engine.ErrCorrupt) || errors.Is(err, kv.ErrCorruption) {
		s.fatal(fmt.Errorf("read a snapshot for another server: %w", err))
	}
}
