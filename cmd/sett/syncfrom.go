package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/aymanbagabas/go-udiff"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore"
)

// maxSourceFiles keeps a sync within kv.MaxTouchedKeys: its commit visits a key up to three times.
const maxSourceFiles = 33_000

// push makes the prefix equal to the directory. If another client writes to the prefix between the comparison and the
// commit, Update compares again.
func (s *syncer) push(ctx context.Context) error {
	cluster, err := s.client.Cluster(ctx)
	if err := cmp.Or(err, s.refuseTwoWriters(ctx, s.client)); err != nil {
		return err
	}
	want, err := s.readSource(ctx, cluster.Settings)
	if err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	transact := s.client.Update
	if s.dryRun {
		transact = s.client.ViewFunc
	}
	var last *client.Tx
	var changes restore.Changes
	err = transact(ctx, func(tx *client.Tx) error {
		last, changes = tx, restore.Changes{}
		return s.compare(tx, want, func(action restore.Action, old kv.Item) error {
			changes.Count(action)
			switch {
			case s.dryRun:
				return s.printDiff(action, old, want[old.Key])
			case action == restore.Delete:
				return tx.Delete(old.Key)
			}
			return tx.SetWith(old.Key, want[old.Key], client.SetOptions{ContentType: old.ContentType})
		})
	})
	if errors.Is(err, kv.ErrTooLarge) {
		return fmt.Errorf("nothing was changed, because the sync does not fit one transaction: %w", err)
	}
	if err != nil {
		return err
	}
	changes.Revision = cmp.Or(last.Committed(), last.Revision())
	return s.printPushed(&changes)
}

// readSource returns the keys and values that the directory stands for.
func (s *syncer) readSource(ctx context.Context, limits kv.ClusterSettings) (map[string][]byte, error) {
	root, err := filepath.Abs(s.from)
	if err == nil {
		root, err = filepath.EvalSymlinks(root)
	}
	if err != nil {
		return nil, err
	}
	want, free := map[string][]byte{}, int64(limits.MaxRequestBytes)
	err = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil || ctx.Err() != nil:
			return cmp.Or(err, ctx.Err())
		case path == root && !d.IsDir():
			return fmt.Errorf("%q is no directory", s.from)
		case d.IsDir() && d.Name() == ".git":
			return fs.SkipDir
		case d.IsDir() || d.Name() == ".git": // in a submodule or a worktree, .git is a file
			return nil
		}
		name, _ := filepath.Rel(root, path) // path lies in root
		name = filepath.ToSlash(name)
		size, err := sourceSize(root, path, d)
		if err := cmp.Or(err, checkFileName(name)); err != nil {
			return err
		}
		if free -= size; free < 0 || len(want) == maxSourceFiles {
			return fmt.Errorf("%q does not fit one transaction: at %q it exceeds %d files or max-request-bytes (%d); "+
				"sync its parts to prefixes of their own", s.from, name, maxSourceFiles, limits.MaxRequestBytes)
		}
		put := kv.Op{Kind: kv.OpPut, Key: s.prefix + name}
		put.Value, err = os.ReadFile(path)
		if refused := limits.CheckOp(&put); refused != nil {
			return fmt.Errorf("the file %q: %s", name, kv.AsError(refused).Msg)
		}
		want[put.Key] = put.Value
		return err
	})
	if err == nil && len(want) == 0 && !s.allowEmpty {
		err = fmt.Errorf("%q has no files; to delete all keys of the prefix, give --allow-empty", s.from)
	}
	return want, err
}

// sourceSize returns the size of a file below root. It refuses a link that leaves root or enters .git, because a
// commit could otherwise publish the secrets of the machine that runs the sync.
func sourceSize(root, path string, d fs.DirEntry) (int64, error) {
	if d.Type() == fs.ModeSymlink {
		target, err := filepath.EvalSymlinks(path)
		name, inside := files.Within(root, target)
		if err != nil || !inside || strings.Contains(strings.ToLower(filepath.ToSlash("/"+name+"/")), "/.git/") {
			return 0, fmt.Errorf("the link %q is broken, or leads out of the directory or into .git", path)
		}
	}
	info, err := os.Stat(path)
	if err != nil {
		return 0, err
	}
	if !info.Mode().IsRegular() {
		return 0, fmt.Errorf("%q is neither a file nor a link to a file", path)
	}
	return info.Size(), nil
}

// compare calls found for each key that differs from want, with its stored item. That of a new key has only the key.
func (s *syncer) compare(tx *client.Tx, want map[string][]byte, found func(restore.Action, kv.Item) error) error {
	missing, keys := maps.Clone(want), len(want)
	for item, err := range tx.Scan(kv.PrefixRange(s.prefix), client.TxScanOptions{}) {
		value, wanted := want[item.Key]
		delete(missing, item.Key)
		switch {
		case err != nil:
		case item.Lease != 0: // an undo could not give a lock back
			err = fmt.Errorf("nothing was changed: the key %q has a lease, so a running program holds it; "+
				"use another prefix, or delete the key", item.Key)
		case !wanted && keys == maxSourceFiles:
			err = kv.NotApplied(kv.CodeTooLarge, "the files and the keys to delete are more than %d", keys)
		case !wanted:
			keys++
			err = found(restore.Delete, item)
		case !bytes.Equal(value, item.Value) || !item.ExpiresAt.IsZero():
			err = found(restore.Change, item)
		}
		if err != nil {
			return err
		}
	}
	for _, key := range slices.Sorted(maps.Keys(missing)) {
		if err := found(restore.Add, kv.Item{Key: key}); err != nil {
			return err
		}
	}
	return nil
}

// printDiff names a key that would change, and prints a unified diff of its value.
func (s *syncer) printDiff(action restore.Action, old kv.Item, value []byte) error {
	binary := func(b []byte) bool { return !utf8.Valid(b) || bytes.Contains(b, []byte{0}) }
	switch err := s.printDifference(old.Key, action); {
	case err != nil || !s.printsTable():
		return err
	case action == restore.Change && bytes.Equal(old.Value, value):
		return s.app.printf("only its expiry is removed\n")
	case binary(old.Value) || binary(value):
		return s.app.printf("binary: %d bytes before, %d after\n", len(old.Value), len(value))
	}
	name := strings.TrimPrefix(old.Key, s.prefix)
	return s.app.printf("%s", udiff.Unified(shownName("a/"+name), shownName("b/"+name), string(old.Value), string(value)))
}

func (s *syncer) printPushed(c *restore.Changes) error {
	line := fmt.Sprintf("added %d, changed %d and deleted %d keys at revision %d",
		c.Added, c.Changed, c.Deleted, c.Revision)
	switch {
	case c.Added+c.Changed+c.Deleted == 0:
		line = fmt.Sprintf("nothing to do: the prefix equals the directory at revision %d", c.Revision)
	case s.dryRun:
		line = fmt.Sprintf("would add %d, change %d and delete %d keys", c.Added, c.Changed, c.Deleted)
	case s.printsTable():
		defer fmt.Fprintln(s.app.err, undoHint(c.Revision))
	}
	return s.printResult(struct {
		changeCounts
		Revision kv.Revision `json:"revision"`
	}{countsOf(c), c.Revision}, c.Revision, line)
}
