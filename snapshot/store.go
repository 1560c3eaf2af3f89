package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
)

// DefaultStallTimeout is the default of StoreConfig.StallTimeout.
const DefaultStallTimeout = time.Minute

// Errors that callers of the store distinguish.
var (
	// ErrSwitched is returned for work on a generation that is no longer current.
	ErrSwitched = errors.New("the database was replaced by an installed snapshot")
	// ErrClosed is returned by a store that is closed or has failed.
	ErrClosed = errors.New("snapshot store is closed")
	// ErrStalled ends a live stream whose consumer stopped reading.
	ErrStalled = errors.New("the consumer of the snapshot stream stopped reading")
)

// Source is the part of the state machine that the store needs.
type Source interface {
	// Capture returns a reader of the newest commit and the label of exactly that content, with its raft index, term
	// and configuration. The caller closes the reader. Capture is called from any goroutine. It must not wait for a
	// running Switch while it holds a reader.
	Capture() (Label, *engine.Reader, error)
	// Admit returns an error if the installation of the snapshot with that label would roll back entries that this
	// server has applied or acknowledged. It is called while raft waits for the install.
	Admit(Label) error
	// VerifyContent checks the content of r, before the store switches to a snapshot and before it sends one again. The
	// error matches kv.ErrCorruption or engine.ErrCorrupt if the content is incomplete or wrong, and
	// kv.ErrUnknownVersion if a newer version wrote it.
	VerifyContent(ctx context.Context, r *engine.Reader) error
}

// StoreConfig configures a Store.
type StoreConfig struct {
	// Dir contains CURRENT and the generations. It is created if missing; its parent must exist.
	Dir string
	// Engine configures the database of every generation. Its Dir and OnFatal are ignored. An install must leave its
	// CloseBytes free, and after the switch its MinFreeBytes.
	Engine engine.Config
	Logger *slog.Logger
	// OnFatal is called at most once, when the store's state can no longer be trusted. The process must then end. It
	// may be nil.
	OnFatal func(error)
	// StallTimeout is how long a live stream waits for its consumer to read; 0 means DefaultStallTimeout.
	StallTimeout time.Duration
	// IgnoreCorruptLabel opens a generation with a corrupt label as one without a label. It is only for a recovery,
	// which verifies the data and takes a new snapshot.
	IgnoreCorruptLabel bool

	// step, if set, is called at each point of an install at which tests simulate a crash.
	step func(name string)
	// freeBytes returns the free space of a file system. Tests replace it.
	freeBytes func(dir string) (uint64, error)
}

// generation is a directory with an open database.
type generation struct {
	name    string
	dir     string
	eng     *engine.Engine
	label   Label // without its State
	labeled bool
}

func (g *generation) setLabel(l Label) {
	l.State = nil // it can contain the chunks of a big transaction, which would stay in memory until the next label
	g.label, g.labeled = l, true
}

// Store manages the current generation and its open database. All methods are safe for concurrent use.
type Store struct {
	cfg       StoreConfig
	log       *slog.Logger
	fatalOnce sync.Once

	failedInstall atomic.Pointer[failedInstall]
	suspect       atomic.Bool // see liveStream.NotInstalled

	// handle keeps the current database open. It is read-locked while the database is synced, and write-locked while
	// the database is replaced or closed.
	handle sync.RWMutex

	mu        sync.Mutex
	current   *generation
	source    Source
	streams   map[*liveStream]struct{}
	installs  map[*install]struct{}
	pending   *generation // verified, waiting for Switch
	switching bool
	closed    bool
	failed    error
}

// OpenStore opens the current generation and its database, or creates the first one in an empty directory. It deletes the
// leftovers of an interrupted install. Only one process may have the store open. If a pointer, label, directory or
// database is corrupt, the error matches kv.ErrCorruption, and OpenStore deletes no generation.
// With Engine.ReadOnly it works like OpenReadOnly.
func OpenStore(cfg StoreConfig) (*Store, error) {
	if cfg.Engine.ReadOnly {
		return openReadOnly(cfg)
	}
	cfg.StallTimeout = cmp.Or(cfg.StallTimeout, DefaultStallTimeout)
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	if cfg.step == nil {
		cfg.step = func(string) {}
	}
	if cfg.freeBytes == nil {
		cfg.freeBytes = dbdir.FreeBytes
	}
	s := &Store{cfg: cfg, log: cfg.Logger, streams: map[*liveStream]struct{}{}, installs: map[*install]struct{}{}}
	err := os.Mkdir(cfg.Dir, dirMode)
	if err == nil {
		err = files.Sync(filepath.Dir(cfg.Dir))
	}
	if err != nil && !errors.Is(err, os.ErrExist) {
		return nil, fmt.Errorf("open snapshot store: %w", err)
	}
	name, leftovers, err := s.findCurrent()
	if err != nil {
		return nil, fmt.Errorf("open snapshot store: %w", err)
	}
	g := &generation{name: name, dir: filepath.Join(cfg.Dir, name)}
	label, found, err := s.readLabel(g.dir)
	if err != nil {
		return nil, fmt.Errorf("open snapshot store: %w", err)
	}
	if found {
		g.setLabel(label)
		// A label is written only after its database was synced. If a label has no database, the data is lost, and an
		// empty database must not replace it.
		if ok, err := hasDatabase(g.dir); !ok || err != nil {
			err = cmp.Or(err, corrupt("the database in %s is missing", g.dir))
			return nil, fmt.Errorf("open snapshot store: %w", err)
		}
	}
	if g.eng, err = engine.Open(s.engineConfig(g.dir)); err != nil {
		if errors.Is(err, engine.ErrCorrupt) {
			err = unreadable(g.dir, err)
		}
		return nil, fmt.Errorf("open snapshot store: %w", err)
	}
	if err := s.reseal(g.dir, label); err != nil {
		return nil, errors.Join(fmt.Errorf("open snapshot store: %w", err), g.eng.Close())
	}
	s.current = g
	// Delete a replaced generation only after the label, tables and newest commit of the new one were read. If those
	// are corrupt, the replaced one is the only copy.
	for _, path := range leftovers {
		if err := os.RemoveAll(path); err != nil {
			return nil, errors.Join(fmt.Errorf("open snapshot store: remove leftover: %w", err), g.eng.Close())
		}
	}
	return s, nil
}

// readLabel is ReadLabel, with IgnoreCorruptLabel applied.
func (s *Store) readLabel(dir string) (Label, bool, error) {
	l, found, err := ReadLabel(dir)
	if s.cfg.IgnoreCorruptLabel && errors.Is(err, kv.ErrCorruption) {
		return Label{}, false, nil
	}
	return l, found, err
}

// findCurrent returns the current generation, or creates the first one. leftovers are the paths of files and directories that
// interrupted installs have left.
func (s *Store) findCurrent() (name string, leftovers []string, err error) {
	dir := s.cfg.Dir
	name, found, err := readCurrent(dir)
	if err != nil {
		return "", nil, err
	}
	all, err := generations(dir)
	if err != nil {
		return "", nil, err
	}
	if !found {
		// CURRENT is written before the first database is created. So a database without CURRENT means that CURRENT was
		// lost, not that the store is new.
		for _, g := range all {
			if ok, err := hasDatabase(filepath.Join(dir, g)); ok || err != nil {
				return "", nil, cmp.Or(err, corrupt("%s holds a database but no %s", dir, currentName))
			}
		}
		name = newGenerationName()
		if err := createGeneration(dir, name); err != nil {
			return "", nil, err
		}
		if err := writeCurrent(dir, name); err != nil {
			return "", nil, err
		}
	} else if !slices.Contains(all, name) {
		return "", nil, corrupt("%s names %s, which does not exist", currentName, name)
	}
	leftovers = []string{filepath.Join(dir, currentName+files.TempSuffix), filepath.Join(dir, name, labelName+files.TempSuffix)}
	for _, g := range all {
		if g != name {
			s.log.Warn("found the leftover of an interrupted install", "generation", g)
			leftovers = append(leftovers, filepath.Join(dir, g))
		}
	}
	return name, leftovers, nil
}

func (s *Store) engineConfig(generationDir string) engine.Config {
	cfg := s.cfg.Engine
	cfg.Dir = filepath.Join(generationDir, dbName)
	cfg.Logger = cmp.Or(cfg.Logger, s.log)
	cfg.OnFatal = s.fatal
	return cfg
}

// fatal records that the store can no longer be trusted, and calls OnFatal once.
func (s *Store) fatal(err error) {
	s.fatalOnce.Do(func() {
		s.mu.Lock()
		s.failed = err
		s.mu.Unlock()
		if s.cfg.OnFatal != nil {
			s.cfg.OnFatal(err)
		}
	})
}

// usableLocked returns an error if the store cannot be used.
func (s *Store) usableLocked() error {
	switch {
	case s.closed:
		return ErrClosed
	case s.failed != nil:
		return fmt.Errorf("%w: %w", ErrClosed, s.failed)
	case s.switching:
		return ErrSwitched
	}
	return nil
}

// SetSource sets the state machine from which live streams are captured. Without one, Open of the current snapshot
// fails.
func (s *Store) SetSource(src Source) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.source = src
}

// Engine returns the database of the current generation. Switch and Close close it; the caller must have stopped using
// it by then (see Switch).
func (s *Store) Engine() *engine.Engine { return s.generation().eng }

// generation returns the current generation. Its label may be used only under s.mu.
func (s *Store) generation() *generation {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.current
}

// Label returns the label of the newest Raft snapshot that the current generation includes, without its State. ok is
// false if none was taken yet. The slices of the label must not be modified.
func (s *Store) Label() (l Label, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.current.label, s.current.labeled
}

// LabelState reads the State of that label from disk. No local snapshot may be taken at the same time.
func (s *Store) LabelState() ([]byte, error) {
	l, _, err := s.readLabel(s.generation().dir)
	if err != nil {
		return nil, err
	}
	state, _, err := openState(s.cfg.Engine.EncryptionKeys, l.State)
	return state, err
}

// prepareLabel syncs the database, so that l may be written. It fails if eng is not the current database.
func (s *Store) prepareLabel(l Label, eng *engine.Engine) error {
	s.handle.RLock()
	defer s.handle.RUnlock()
	if _, err := s.labelTarget(l, eng); err != nil {
		return err
	}
	// Invariant (data before log): the effects of an entry must be on stable storage before the entry is deleted from
	// the log.
	if err := eng.Sync(); err != nil {
		return fmt.Errorf("sync database: %w", err)
	}
	return nil
}

// publishLabel writes l, which prepareLabel has accepted, and returns the name of the labelled generation.
func (s *Store) publishLabel(l Label, eng *engine.Engine) (string, error) {
	s.handle.RLock()
	defer s.handle.RUnlock()
	g, err := s.labelTarget(l, eng)
	if err != nil {
		return "", err
	}
	if err := s.writeLabel(g.dir, l); err != nil {
		return "", err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// handle keeps g current, but another local snapshot may have written a newer label in the meantime.
	if !g.labeled || g.label.Index <= l.Index {
		g.setLabel(l)
	}
	return g.name, nil
}

func (s *Store) labelTarget(l Label, eng *engine.Engine) (*generation, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.usableLocked(); err != nil {
		return nil, err
	}
	g := s.current
	switch {
	case g.eng != eng:
		return nil, ErrSwitched
	case g.labeled && l.Index < g.label.Index:
		return nil, fmt.Errorf("snapshot at index %d is older than the current one at %d", l.Index, g.label.Index)
	}
	return g, nil
}

// PendingState returns the engine state of the newest commit in the installed generation called pending, which waits
// for Switch. It returns nil if there is no such generation.
func (s *Store) PendingState(pending string) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pending == nil || s.pending.name != pending {
		return nil
	}
	return s.pending.eng.State()
}

// Switch makes the installed generation called pending the current one and returns its label. It calls quiesce before
// it closes the old database. quiesce must make sure that nothing uses the old database any more and that its readers
// are closed. Switch itself ends live streams. Afterwards Engine returns the new database.
//
// If Switch fails before it has called quiesce, the old generation stays in use. A later error ends the process through
// OnFatal. The state on disk is then completely the old one or completely the new one.
func (s *Store) Switch(pending string, quiesce func()) (Label, error) {
	s.handle.Lock()
	defer s.handle.Unlock()
	s.mu.Lock()
	if err := s.usableLocked(); err != nil {
		s.mu.Unlock()
		return Label{}, fmt.Errorf("switch generation: %w", err)
	}
	if s.pending == nil || s.pending.name != pending {
		s.mu.Unlock()
		return Label{}, kv.Errorf(kv.CodeInternal, "no installed snapshot %q is waiting", pending)
	}
	old, next := s.current, s.pending
	s.pending = nil
	if old.labeled && next.label.Index < old.label.Index {
		// A local snapshot was taken during the install, so raft may have deleted its log up to there.
		s.mu.Unlock()
		err := kv.Errorf(kv.CodeConflict, "installed snapshot at index %d is older than the current one at %d", next.label.Index, old.label.Index)
		return Label{}, errors.Join(err, discardGeneration(next))
	}
	s.switching = true
	s.mu.Unlock()

	s.endStreams(ErrSwitched)
	s.cfg.step("switch: before quiesce")
	quiesce()
	if err := s.replace(old, next); err != nil {
		err = fmt.Errorf("switch generation: %w", err)
		s.fatal(err)
		// Close the new generation but keep its files, because CURRENT may name it already.
		_ = next.eng.Close()
		return Label{}, err
	}
	s.cfg.step("switch: before deletion")
	if err := os.RemoveAll(old.dir); err != nil {
		// The next start deletes it.
		s.log.Warn("could not delete the replaced generation", "generation", old.name, "error", err)
	}
	s.cfg.step("switch: done")
	s.log.Info("installed snapshot is in use", "generation", next.name, "index", next.label.Index, "revision", next.label.Revision)
	return next.label, nil
}

// replace closes the old database and makes CURRENT name next.
func (s *Store) replace(old, next *generation) error {
	s.cfg.step("switch: before close")
	if err := old.eng.Close(); err != nil {
		return fmt.Errorf("close replaced database: %w", err)
	}
	s.cfg.step("switch: before rename")
	// Invariant (switch by rename): the rename in writeCurrent is the switch. A crash before it leaves the old state, a
	// crash after it the new one.
	if err := writeCurrent(s.cfg.Dir, next.name); err != nil {
		return err
	}
	s.cfg.step("switch: after rename")
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current = next
	s.switching = false
	return nil
}

// Close ends all streams and installs, waits for them, and closes the database. It is idempotent. The database must no
// longer be in use elsewhere.
func (s *Store) Close() error {
	s.handle.Lock()
	defer s.handle.Unlock()
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return nil
	}
	s.closed = true
	installs := slices.Collect(maps.Keys(s.installs))
	s.mu.Unlock()

	s.endStreams(ErrClosed)
	for _, in := range installs {
		in.abort(ErrClosed)
	}
	s.mu.Lock()
	pending := s.pending
	s.pending = nil
	s.mu.Unlock()
	discardErr := discardGeneration(pending)
	if err := s.current.eng.Close(); err != nil {
		return errors.Join(discardErr, fmt.Errorf("close database: %w", err))
	}
	return discardErr
}

// discardGeneration closes and deletes a generation that is not current. g may be nil.
func discardGeneration(g *generation) error {
	if g == nil {
		return nil
	}
	if err := cmp.Or(g.eng.Close(), os.RemoveAll(g.dir)); err != nil {
		return fmt.Errorf("discard generation %s: %w", g.name, err)
	}
	return nil
}
