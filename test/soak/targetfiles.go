//go:build linux

package soak

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// targetFiles returns the cluster's newest full backup, and its newest files of changes. The present must be saved.
func (o *operator) targetFiles() (full string, changes []string, err error) {
	fulls := oldestFirst(filepath.Join(o.backupTarget(), "sett-"+o.clusterID+"-*"+o.suffix()))
	changes = oldestFirst(filepath.Join(o.backupTarget(), "changes", o.clusterID, "*", "*"+o.suffix()))
	if len(fulls) == 0 || len(changes) == 0 {
		return "", nil, fmt.Errorf("the target has %d full backups and %d files of changes", len(fulls), len(changes))
	}
	return fulls[len(fulls)-1], changes[max(0, len(changes)-4):], nil
}

// oldestFirst returns the files that match a valid pattern, in the order in which they were written. The times in their
// names may come from wrong clocks.
func oldestFirst(pattern string) []string {
	paths, _ := filepath.Glob(pattern)
	written := map[string]time.Time{}
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil {
			written[path] = info.ModTime()
		}
	}
	slices.SortStableFunc(paths, func(a, b string) int { return written[a].Compare(written[b]) })
	return paths
}

func (o *operator) suffix() string {
	if o.encrypted {
		return ".backup.age"
	}
	return ".backup"
}

// loseFile deletes, truncates or corrupts a file at the target, or removes a directory of changes.
func (o *operator) loseFile(ctx context.Context) error {
	if err := o.checkPresent(ctx); err != nil {
		return err
	}
	full, changes, err := o.targetFiles()
	if err != nil {
		return err
	}
	journal := oneOf(o.rng, changes...)
	path := oneOf(o.rng, full, journal, journal)
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	switch o.rng.IntN(5) {
	case 0:
		o.say("  %s is moved away", filepath.Dir(journal))
		err = os.Rename(filepath.Dir(journal), o.file(fmt.Sprint("moved", o.round)))
	case 1:
		o.say("  %s is truncated", path)
		err = os.Truncate(path, int64(len(content)+1)/2)
	case 2:
		o.say("  a byte of %s changes", path)
		content[len(content)/2]++
		err = os.WriteFile(path, content, 0o600)
	default:
		o.say("  %s is deleted", path)
		err = os.Remove(path)
	}
	if err != nil {
		return err
	}
	return o.continueAfterDamage(ctx)
}

// continueAfterDamage lets an idle or a busy cluster find the damage at its target.
func (o *operator) continueAfterDamage(ctx context.Context) error {
	if o.rng.IntN(2) == 0 {
		return inTurn(ctx, o.upset, o.checkAfterDamage)
	}
	return inTurn(ctx, o.write, o.upset, o.checkAfterDamage)
}

// saveForeignBackup writes a backup of another cluster, and returns its keys. They differ from all states of this one.
func (o *operator) saveForeignBackup(ctx context.Context, file string) (saved listing, err error) {
	if err := o.checkPresent(ctx); err != nil {
		return listing{}, err
	}
	err = o.withCopy(ctx, []string{o.backupTarget()}, func(n *node) (err error) {
		if _, err := call(ctx, http.MethodPut, n.URL+"/v1/kv/foreign", fmt.Append(nil, o.round)); err != nil {
			return err
		}
		if _, err := o.sett(ctx, o.withKey("snapshot", "save", file, "--endpoints", n.URL)...); err != nil {
			return err
		}
		saved, err = n.list(ctx)
		return err
	})
	return saved, err
}

// addForeignFile writes another cluster's backup or a text to the target, with the name of one of the cluster's files
// or of a new full backup. It also adds a file with another kind of name, which the cluster must keep.
func (o *operator) addForeignFile(ctx context.Context) error {
	file := o.file(fmt.Sprint("round", o.round, ".backup"))
	if _, err := o.saveForeignBackup(ctx, file); err != nil {
		return err
	}
	foreign, readErr := os.ReadFile(file)
	full, changes, err := o.targetFiles()
	if err := errors.Join(readErr, err); err != nil {
		return err
	}
	newer := "sett-" + o.clusterID + time.Now().UTC().Format("-20060102T150405Z") + o.suffix()
	path := oneOf(o.rng, full, oneOf(o.rng, changes...), filepath.Join(o.backupTarget(), newer))
	text, notes := []byte("not a backup\n"), filepath.Join(filepath.Dir(path), "notes.txt")
	content := oneOf(o.rng, foreign, foreign, text)
	o.say("  %s gets %d foreign bytes", path, len(content))
	if err := errors.Join(os.WriteFile(path, content, 0o600), os.WriteFile(notes, text, 0o600)); err != nil {
		return err
	}
	if err := o.continueAfterDamage(ctx); err != nil {
		return err
	}
	if _, err := os.Stat(notes); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the cluster has deleted the foreign file %s", notes)
	}
	return nil
}
