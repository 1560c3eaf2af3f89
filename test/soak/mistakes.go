//go:build linux

package soak

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/settkv/sett/internal/wait"
)

// mistakes has the function that makes and corrects each mistake of the careless operator.
var mistakes = map[kind]func(*operator, context.Context) error{
	wrongRestore: (*operator).restoreWrongly, lostFile: (*operator).loseFile, foreignFile: (*operator).addForeignFile,
	otherSettings: (*operator).misconfigure, wrongClocks: (*operator).correctClocks, totalLoss: (*operator).loseNodes,
}

// restoreWrongly restores an outdated or a foreign backup right after some writes, and takes the restore back.
func (o *operator) restoreWrongly(ctx context.Context) (err error) {
	file, saved := o.file(fmt.Sprint("round", o.round, ".backup")), o.present()
	if o.rng.IntN(2) == 0 {
		saved, err = o.saveForeignBackup(ctx, file)
	} else {
		_, err = o.sett(ctx, o.withKey("snapshot", "save", file)...)
	}
	if err := errors.Join(err, o.write(ctx)); err != nil {
		return err
	}
	want := listing{keys: maps.Clone(o.present().keys)}
	if err := o.setBack(ctx, saved, o.withKey("restore", file)...); err != nil {
		return err
	}
	revision := fmt.Sprint(o.present().revision)
	if o.rng.IntN(2) == 0 { // an undo spares later writes
		key := fmt.Sprint("later/", o.round)
		err = o.change(ctx, http.MethodPut, key)
		want.keys[key] = o.present().keys[key]
	}
	if err := errors.Join(err, o.upset(ctx)); err != nil {
		return err
	}
	if err := o.setBack(ctx, want, "undo", revision, "--yes", "--partial"); err != nil {
		return fmt.Errorf("the restore has lost acknowledged writes: %w", err)
	}
	return nil
}

// loseNodes destroys all nodes, starts empty ones, and restores the target.
func (o *operator) loseNodes(ctx context.Context) error {
	if err := o.checkPresent(ctx); err != nil {
		return err
	}
	args := o.withKey("restore", o.backupTarget(), "--from-cluster", o.clusterID)
	if o.restoresSetup {
		args = append(args, "--with-setup")
	}
	start := takeDown(o.nodes, syscall.SIGKILL)
	for _, n := range o.nodes {
		n.serverID = ""
		if err := n.wipe(); err != nil {
			return err
		}
	}
	_, _ = start(ctx) // this ending never fails
	if err := o.identify(ctx); err != nil {
		return err
	}
	if err := o.setBack(ctx, o.present(), args...); err != nil {
		return err
	}
	_, err := o.probe(ctx, o.nodes[0])
	return err
}

// backupSettings are the settings of a node's backups. An empty one is not set.
type backupSettings struct{ target, keyFile string }

func (o *operator) usualSettings() backupSettings {
	if o.encrypted {
		return backupSettings{o.backupTarget(), o.file("public")}
	}
	return backupSettings{target: o.backupTarget()}
}

func (s backupSettings) flags() (flags []string) {
	if s.target != "" {
		flags = append(flags, "--backup-target="+s.target)
	}
	if s.keyFile != "" {
		flags = append(flags, "--backup-key-file="+s.keyFile)
	}
	return flags
}

// reconfigure restarts a node with other backup settings.
func (n *node) reconfigure(from, to backupSettings) error {
	return n.whileDown(func() error {
		n.Flags = slices.DeleteFunc(n.Flags, func(flag string) bool { return slices.Contains(from.flags(), flag) })
		n.AddFlags(to.flags()...)
		return nil
	})
}

// misconfigure lets a node lead that has no target, a directory of its own, no key or another key.
func (o *operator) misconfigure(ctx context.Context) error {
	usual, own := o.usualSettings(), o.file(fmt.Sprint("target", o.round))
	choices := []backupSettings{{}, {own, usual.keyFile}}
	if o.encrypted {
		choices = append(choices, backupSettings{target: usual.target}, backupSettings{usual.target, o.file("other")})
	}
	n, wrong := oneOf(o.rng, o.nodes...), oneOf(o.rng, choices...)
	o.say("  %s leads with the backup flags %q", n.ID, wrong.flags())
	if err := errors.Join(os.Mkdir(own, 0o700), n.reconfigure(usual, wrong)); err != nil {
		return err
	}
	if err := errors.Join(o.lead(ctx, n), o.write(ctx)); err != nil {
		return err
	}
	if err := errors.Join(o.checkMisconfigured(ctx, n, wrong.target), o.checkEncrypted(own)); err != nil {
		return err
	}
	if err := n.reconfigure(wrong, usual); err != nil {
		return err
	}
	return o.checkAfterDamage(ctx)
}

func (o *operator) lead(ctx context.Context, n *node) error {
	return o.await(ctx, n.ID+" to lead", func(ctx context.Context) error {
		order, err := o.awaitWhole(ctx)
		if err == nil && order[0] != n {
			_, err = o.sett(ctx, "transfer-leader", n.ID)
		}
		return err
	})
}

// checkMisconfigured checks that some node warns, and that the report of the leader n is true. dir is n's target.
func (o *operator) checkMisconfigured(ctx context.Context, n *node, dir string) error {
	if !o.reportsRestorable {
		return o.checkPresent(ctx)
	}
	err := o.await(ctx, "a warning about the backups", func(ctx context.Context) error {
		for _, other := range o.nodes {
			if report, err := other.backupReport(ctx); err != nil || report.Backup.Warning != "" {
				return err
			}
		}
		return errors.New("no node has one")
	})
	if err != nil {
		return err
	}
	var report backupReport
	err = o.await(ctx, n.ID+" to check its target", func(ctx context.Context) (err error) {
		report, err = n.backupReport(ctx)
		if err == nil && dir != "" && (report.Role != "leader" || report.Backup.Checks < 2) {
			err = errors.Join(fmt.Errorf("it reports %+v", report), o.lead(ctx, n))
		}
		return err
	})
	if err != nil {
		return err
	}
	return o.checkRestorable(ctx, cmp.Or(dir, o.backupTarget()), report.Backup.Restorable)
}

// correctClocks runs the cluster with wrong wall clocks on all nodes, and corrects them. A later moment must then
// restore exactly. The shift exceeds the life of a cluster, so no moment is ambiguous.
func (o *operator) correctClocks(ctx context.Context) error {
	by := oneOf(o.rng, 2*time.Hour, -2*time.Hour)
	o.say("  by %v", by)
	err := inTurn(ctx, o.shiftClocks(by), o.upset, o.write, o.shiftClocks(0), o.upset, o.write, o.checkPresent)
	if err != nil {
		return err
	}
	want := o.present()
	wait.For(ctx, clockTolerance)
	moment := time.Now().Format(time.RFC3339Nano)
	wait.For(ctx, clockTolerance)
	if err := inTurn(ctx, o.write, o.checkPresent); err != nil {
		return err
	}
	got, err := o.rehearse(ctx, o.backupTarget(), "--at", moment)
	if err := cmp.Or(err, sameValues(want, got)); err != nil {
		return fmt.Errorf("the target doesn't restore the moment %s:\n%w", moment, err)
	}
	return nil
}

// clockTolerance is how far the time of a revision may be from the wall clocks.
const clockTolerance = 300 * time.Millisecond

// shiftClocks returns a step that shifts all wall clocks, and waits until the times of new revisions follow them.
func (o *operator) shiftClocks(by time.Duration) func(context.Context) error {
	return func(ctx context.Context) error {
		for _, n := range o.nodes {
			if err := n.shiftClock(by); err != nil {
				return err
			}
		}
		return o.await(ctx, "revisions to have the time of the wall clocks", func(ctx context.Context) error {
			wait.For(ctx, changesInterval)
			return o.checkTimeOfWrite(ctx, by)
		})
	}
}

// checkTimeOfWrite writes a key, and compares the time of its revision with the shifted clock.
func (o *operator) checkTimeOfWrite(ctx context.Context, shift time.Duration) error {
	sent := time.Now().Add(shift)
	if err := o.change(ctx, http.MethodPut, secretKey); err != nil {
		return err
	}
	var newest struct{ Time time.Time }
	out, err := o.sett(ctx, "changes", "--limit", "1", "--output", "json")
	if err := cmp.Or(err, json.Unmarshal([]byte(out), &newest)); err != nil {
		return err
	}
	if off := newest.Time.Sub(sent); off.Abs() > clockTolerance {
		return fmt.Errorf("the time of the newest one is off by %v", off)
	}
	return nil
}
