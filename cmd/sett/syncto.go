package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	// maxSyncedKeys and maxSyncedBytes bound the prefix of sync --to, which is held in memory.
	maxSyncedKeys  = 100_000
	maxSyncedBytes = 256 << 20
	// syncRetryEvery is the pause before a step is tried again that has failed, as on a full disk.
	syncRetryEvery = 5 * time.Second
)

// prefixState is the content of a prefix at one revision.
type prefixState struct {
	stem     string // the prefix without its last slash
	revision kv.Revision
	files    map[string][]byte // by the rest of the key, such as /a/b
	bytes    int
	// emptied is set once a delete was seen. Without one, an empty prefix may be a typo, or a cluster that lost its data.
	emptied bool
}

func (s *syncer) newState() prefixState {
	return prefixState{stem: strings.TrimSuffix(s.prefix, "/"), files: map[string][]byte{}}
}

// names returns the sorted names of the files and their directories, such as /, /a/ and /a/b. It refuses keys that
// can't be files.
func (p *prefixState) names() ([]string, error) {
	names, dirs := slices.Sorted(maps.Keys(p.files)), map[string]bool{"/": true}
	for _, name := range names {
		if err := checkFileName(name[1:]); err != nil {
			return nil, fmt.Errorf("the key %q is refused: %w", p.stem+name, err)
		}
		for dir := path.Dir(name); dir != "/"; dir = path.Dir(dir) {
			if _, ok := p.files[dir]; ok {
				return nil, fmt.Errorf("the key %q is a file, but %q needs it as a directory", p.stem+dir, p.stem+name)
			}
			dirs[dir+"/"] = true
		}
	}
	names = slices.AppendSeq(names, maps.Keys(dirs))
	slices.Sort(names)
	return names, nil
}

func (p *prefixState) apply(e *kv.Event) error {
	name := e.Item.Key[len(p.stem):]
	if old, ok := p.files[name]; ok {
		p.bytes -= len(name) + len(old)
		delete(p.files, name)
	}
	if e.Type != kv.EventPut {
		p.emptied = true
		return nil
	}
	p.files[name] = e.Item.Value
	p.bytes += len(name) + len(e.Item.Value)
	if len(p.files) > maxSyncedKeys || p.bytes > maxSyncedBytes {
		return fmt.Errorf("the prefix %q has more than %d keys or %d MiB; sync its parts to directories of their own",
			p.stem+"/", maxSyncedKeys, maxSyncedBytes>>20)
	}
	return nil
}

// pull makes the directory equal to the prefix, and with --watch keeps it so.
func (s *syncer) pull(ctx context.Context) error {
	dir, err := openSyncedDir(s.to, s.mode)
	if err != nil {
		return err
	}
	defer dir.lock.Close()
	if s.watch {
		newest := make(chan prefixState, 1)
		both, running := errgroup.WithContext(ctx)
		both.Go(func() error { return s.follow(running, newest) })
		both.Go(func() error { return s.keepUp(running, dir, newest) })
		if err := both.Wait(); ctx.Err() == nil {
			return err
		}
		return nil // a signal ended the watch
	}
	state := s.newState()
	scan, err := s.client.Scan(ctx, kv.PrefixRange(s.prefix), client.ScanOptions{})
	if err != nil {
		return err
	}
	defer scan.Close()
	for err == nil && scan.Next(ctx) {
		err = state.apply(&kv.Event{Type: kv.EventPut, Item: scan.Item()})
	}
	if err := cmp.Or(err, scan.Err()); err != nil {
		return err
	}
	state.revision = scan.Revision()
	if _, err := s.step(dir, state); err != nil {
		return err
	}
	return s.runPending(ctx, dir, state.revision)
}

// follow keeps the newest whole revision in the channel, which has room for one. It waits through outages.
func (s *syncer) follow(ctx context.Context, newest chan prefixState) error {
	failures := outage{conn: s.connection}
	keys, options := kv.PrefixRange(s.prefix), client.WatchOptions{Initial: true}
	watcher, err := s.client.Watch(ctx, keys, options)
	for err != nil { // a host may start before its cluster
		if exitCode(err) != exitUnavailable || !wait.For(ctx, time.Second) || failures.report(err) != nil {
			return err
		}
		watcher, err = s.client.Watch(ctx, keys, options)
	}
	defer watcher.Close()
	watcher.OnRetry(failures.report)
	for state := s.newState(); ; {
		batch, err := watcher.Next(ctx)
		if batch.Reset {
			state = s.newState()
		}
		for i := 0; i < len(batch.Events) && err == nil; i++ {
			err = state.apply(batch.Events[i])
		}
		if err != nil {
			return err
		}
		if batch.Initial && !batch.Synced {
			continue
		}
		whole := state
		whole.revision, whole.files = batch.Revision, maps.Clone(state.files)
		select {
		case <-newest:
		default:
		}
		newest <- whole
	}
}

// keepUp makes a step for each state that it gets, until ctx ends. It reports failures, and retries those of a step.
func (s *syncer) keepUp(ctx context.Context, dir *syncedDir, newest <-chan prefixState) error {
	var state prefixState
	var retry <-chan time.Time
	reported, first := "", true
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case state = <-newest:
			reported = ""
		case <-retry:
		}
		if !dir.isLocked() {
			return fmt.Errorf("%q was deleted; start sett sync again", dir.store)
		}
		retry = nil
		changed, err := s.step(dir, state)
		if err != nil {
			retry = time.After(syncRetryEvery)
		}
		if changed || first && err == nil {
			first = false
			err = errors.Join(err, s.runPending(ctx, dir, state.revision))
		}
		if err != nil && cli.Line(err) != reported {
			reported = cli.Line(err)
			s.app.warnOf(reported)
		}
	}
}

// step gives the directory the files of state, and reports whether that has changed it.
func (s *syncer) step(dir *syncedDir, state prefixState) (changed bool, err error) {
	if len(state.files) == 0 && !state.emptied && !s.allowEmpty {
		return false, kv.Errorf(kv.CodeNotFound, "no key has the prefix %q, so %q stays as it is; "+
			"for an empty directory, give --allow-empty", s.prefix, s.to)
	}
	changed, err = dir.update(state)
	if err != nil {
		return changed, fmt.Errorf("%q can't take revision %d: %w", s.to, state.revision, err)
	}
	line := fmt.Sprintf("%s has %s of revision %d", shownName(s.to), cli.Counted(len(state.files), "file"),
		state.revision)
	if !changed {
		line = "nothing to do: " + line
	}
	return changed, s.printResult(struct {
		Files    int         `json:"files"`
		Changed  bool        `json:"changed"`
		Revision kv.Revision `json:"revision"`
	}{len(state.files), changed, state.revision}, state.revision, line)
}

// runPending runs the command of --exec, unless it has succeeded for the present files.
func (s *syncer) runPending(ctx context.Context, dir *syncedDir, revision kv.Revision) error {
	version, err := dir.current()
	if _, done := os.Stat(version + "/pending"); s.command == "" || version == "" || errors.Is(done, fs.ErrNotExist) {
		return err
	}
	synced := execution{&kv.Event{Revision: revision}, "synced", true}
	if err := s.app.execOne(ctx, s.command, synced); err != nil {
		return fmt.Errorf("the command failed at revision %d: %w", revision, err)
	}
	return os.Remove(version + "/pending")
}
