package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
)

var errCancelled = errors.New("install was cancelled")

// install writes one stream into a new generation. One goroutine reads the stream. It ends at the stream's end, at the
// first error, and on abort.
type install struct {
	store *Store
	name  string
	// check validates the stream's header before any file is created.
	check func(Header) error
	pw    *io.PipeWriter
	done  chan struct{}
	// received and size count the bytes of the stream. size is 0 until the header has arrived.
	received, size atomic.Uint64

	header  Header
	reserve uint64 // the disk space that must stay free
	// needBytes is the free space that the stream needs without any old data. It is 0 unless measure has succeeded.
	needBytes uint64

	// err is set before done is closed.
	err error
}

// startInstall starts an install into a new generation with the given name.
func (s *Store) startInstall(name string, check func(Header) error) (*install, error) {
	s.mu.Lock()
	if err := s.usableLocked(); err != nil {
		s.mu.Unlock()
		return nil, fmt.Errorf("install snapshot: %w", err)
	}
	pr, pw := io.Pipe()
	in := &install{store: s, name: name, check: check, pw: pw, done: make(chan struct{})}
	s.installs[in] = struct{}{}
	stale := s.pending
	s.pending = nil
	s.mu.Unlock()
	go in.run(pr, stale)
	return in, nil
}

// Installing returns how many bytes of the snapshot that is being installed have arrived, and how many it has. size is 0 if
// none is being installed.
func (s *Store) Installing() (received, size uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for in := range s.installs {
		if n := in.size.Load(); n != 0 {
			received, size = in.received.Load(), n
		}
	}
	return received, size
}

// Write passes p to the install. It returns the install's error if there is one.
func (in *install) Write(p []byte) (int, error) {
	n, err := in.pw.Write(p)
	in.received.Add(uint64(n))
	if err != nil {
		<-in.done
		err = cmp.Or(in.err, err)
	}
	return n, err
}

// finish marks the end of the stream. It blocks until the new generation is verified and durable, or deleted after an
// error.
func (in *install) finish() error {
	_ = in.pw.Close()
	<-in.done
	return in.err
}

// abort ends the install unless it is finished. It blocks until the install has stopped and, if it failed, its files
// are deleted.
func (in *install) abort(cause error) {
	_ = in.pw.CloseWithError(cause) // only the first close of a pipe counts
	<-in.done
}

func (in *install) run(pr *io.PipeReader, stale *generation) {
	s := in.store
	defer close(in.done)
	// Delete the unused generation first, because the disk may lack the space for another copy.
	if err := discardGeneration(stale); err != nil {
		s.log.Warn("could not discard an unused install", "error", err)
	}
	g, err := in.receive(pr)
	if err != nil {
		if rerr := os.RemoveAll(in.dir()); rerr != nil {
			s.log.Warn("could not delete a failed install", "generation", in.name, "error", rerr)
		}
		in.err = fmt.Errorf("install snapshot: %w", in.recordFailure(err))
	}
	s.mu.Lock()
	delete(s.installs, in)
	if err == nil {
		s.pending = g
		s.failedInstall.Store(nil)
	}
	s.mu.Unlock()
	_ = pr.CloseWithError(in.err)
	if err == nil {
		s.cfg.step("install: pending")
	}
}

func (in *install) dir() string { return filepath.Join(in.store.cfg.Dir, in.name) }

// receive reads the stream into a new generation and returns it open, verified and durable. On an error it may leave
// the directory.
func (in *install) receive(r io.Reader) (*generation, error) {
	s := in.store
	d, err := newDecoder(r)
	if err != nil {
		return nil, err
	}
	in.header = d.header
	if err := in.admit(d.header); err != nil {
		if lacksSpace(err) {
			in.measure(d)
		}
		return nil, err
	}
	in.size.Store(d.header.Size)
	// Invariant (switch by rename): install into a new directory, never over live data.
	if err := createGeneration(s.cfg.Dir, in.name); err != nil {
		return nil, err
	}
	s.cfg.step("install: directory created")
	sum, err := in.fill(d)
	if err != nil {
		return nil, err
	}
	if err := syncTree(in.dir()); err != nil {
		return nil, err
	}
	if err := files.Replace(filepath.Join(in.dir(), copyName), nil); err != nil {
		return nil, fmt.Errorf("mark the generation as a copy: %w", err)
	}
	if err := s.writeLabel(in.dir(), d.header.Label); err != nil {
		return nil, err
	}
	s.cfg.step("install: label written")
	g := &generation{name: in.name, dir: in.dir()}
	g.setLabel(d.header.Label)
	// Opening the database checks every table. Do it here, while the old state is still in use, and not after the switch.
	if g.eng, err = engine.Open(s.engineConfig(g.dir)); err != nil {
		return nil, err
	}
	if err = s.verifyInstalled(g.eng, sum); err == nil {
		err = in.checkSpace()
	}
	if err != nil {
		return nil, errors.Join(err, g.eng.Close())
	}
	return g, nil
}

// admit returns an error if a stream with this header must not be installed.
func (in *install) admit(h Header) error {
	s := in.store
	if err := in.check(h); err != nil {
		return err
	}
	// A delayed stream must not roll back state that this server has made durable and acknowledged.
	if l, ok := s.Label(); ok && h.Label.Index < l.Index {
		return kv.Errorf(kv.CodeConflict, "stream at index %d is older than the current snapshot at %d", h.Label.Index, l.Index)
	}
	s.mu.Lock()
	source := s.source
	s.mu.Unlock()
	if source != nil {
		if err := source.Admit(h.Label); err != nil {
			return err
		}
	}
	return in.reserveSpace()
}

// fill writes the stream's content into the new database and closes the database. It returns the fingerprint of the
// verified stream's records.
func (in *install) fill(d *decoder) (*fingerprint, error) {
	s := in.store
	cfg := s.engineConfig(in.dir())
	// Errors are returned. They do not affect the current database.
	cfg.OnFatal = nil
	cfg.MinFreeBytes = in.reserve // the writer measures the free space for each frame
	w, err := engine.CreateRestore(cfg)
	if err != nil {
		return nil, err
	}
	sum := &fingerprint{seed: maphash.MakeSeed()}
	for n := 0; err == nil; n++ {
		if n == 1 {
			s.cfg.step("install: mid-stream")
		}
		var r engine.Record
		if r, err = d.next(); err == nil {
			sum.add(r)
			err = w.Write(r)
		}
	}
	if !errors.Is(err, io.EOF) {
		w.Abort()
		return nil, err
	}
	s.cfg.step("install: after verification")
	if err := w.Close(); err != nil {
		return nil, err
	}
	s.cfg.step("install: database closed")
	return sum, nil
}

// verifyInstalled exports an installed database again, compares the result with its stream, and checks the content.
// An error in the content is the sender's, so it does not stop this server.
func (s *Store) verifyInstalled(eng *engine.Engine, want *fingerprint) error {
	// Each check reads all data, and the install waits for both, so they run side by side.
	var content sync.WaitGroup
	var contentErr error
	ctx, cancel := context.WithCancel(context.Background())
	defer content.Wait()
	defer cancel()
	content.Go(func() {
		contentErr = readInstalled(eng, func(r *engine.Reader) error { return s.verifyContent(ctx, r) })
	})
	if err := readInstalled(eng, func(r *engine.Reader) error { return compareWithStream(r, want) }); err != nil {
		return err
	}
	content.Wait()
	return contentErr
}

// readInstalled calls use with a reader of its own.
func readInstalled(eng *engine.Engine, use func(*engine.Reader) error) error {
	r, err := eng.Read()
	if err != nil {
		return fmt.Errorf("read installed database: %w", err)
	}
	defer r.Close()
	return use(r)
}

// fingerprint identifies a sequence of records within this process. The SHA-256 of a stream can't, because it also
// depends on the frames, and on the older versions in a body that Badger's Backup has written.
type fingerprint struct {
	seed       maphash.Seed
	keys, hash uint64
}

func (f *fingerprint) add(r engine.Record) {
	f.keys++
	f.hash = maphash.Comparable(f.seed, [...]uint64{f.hash, maphash.Bytes(f.seed, r.Key), maphash.Bytes(f.seed, r.Value)})
}

// compareWithStream returns an error unless an export of r gives the records that want describes.
func compareWithStream(r *engine.Reader, want *fingerprint) error {
	got := fingerprint{seed: want.seed}
	err := r.Export(func(record engine.Record) error {
		got.add(record)
		return nil
	})
	if err != nil {
		return fmt.Errorf("read installed database: %w", err)
	}
	if got != *want {
		return corrupt("installed database differs from its stream: %d of %d keys", got.keys, want.keys)
	}
	return nil
}

// copyName is an empty file in a generation that was installed from another server and is not confirmed yet.
const copyName = "COPY"

// Copy returns the name of the current generation if it was installed from another server and ConfirmCopy was not
// called for it since, also before a restart. Otherwise it returns "". A copy inherits any error in its sender's data.
func (s *Store) Copy() (generation string) {
	g := s.generation()
	if _, err := os.Lstat(filepath.Join(g.dir, copyName)); errors.Is(err, os.ErrNotExist) {
		return ""
	}
	return g.name
}

// ConfirmCopy records that the data of a generation that Copy has returned agrees with that of other servers. It does
// nothing if the generation was replaced. After a crash the generation may need to be confirmed again.
func (s *Store) ConfirmCopy(generation string) error {
	if err := os.Remove(filepath.Join(s.cfg.Dir, generation, copyName)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("confirm the copy: %w", err)
	}
	return nil
}

// PendingID reads the name of an installed generation, for Switch, from the reader that raft passes to the state
// machine's Restore. The content is on disk already, so raft gets only that name. Anything else is an error, because a
// state machine cannot be restored from a snapshot's content.
func PendingID(r io.Reader) (string, error) {
	name, err := io.ReadAll(io.LimitReader(r, int64(len(newGenerationName()))+1))
	if err != nil {
		return "", fmt.Errorf("read pending snapshot: %w", err)
	}
	if !isGenerationName(string(name)) {
		return "", corrupt("not the name of an installed snapshot")
	}
	return string(name), nil
}
