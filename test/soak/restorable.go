//go:build linux

package soak

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/procs"
)

// backupReport has the fields of a node's status about the backup target.
type backupReport struct {
	Role   string
	Term   uint64
	Backup struct {
		Restorable uint64 `json:"restorable_revision"`
		Checks     int
		Warning    string
	}
}

func (n *node) backupReport(ctx context.Context) (report backupReport, err error) {
	body, err := call(ctx, http.MethodGet, n.URL+"/v1/status", nil)
	if err == nil {
		err = json.Unmarshal(body, &report)
	}
	return report, err
}

// awaitReport waits until the leader's report meets a condition.
func (o *operator) awaitReport(ctx context.Context, what string, met func(backupReport) bool) (backupReport, error) {
	var report backupReport
	err := o.await(ctx, what, func(ctx context.Context) (err error) {
		for _, n := range o.nodes {
			report, err = n.backupReport(ctx)
			if err != nil || report.Role != "leader" {
				continue
			}
			if !met(report) {
				return fmt.Errorf("%s reports %+v", n.ID, report.Backup)
			}
			return nil
		}
		return errors.Join(errors.New("no node leads"), err)
	})
	return report, err
}

// checkAfterDamage waits until one leader has checked the target twice, because its first check may have begun before
// the damage. The leader's report must then be true.
func (o *operator) checkAfterDamage(ctx context.Context) error {
	if !o.reportsRestorable {
		return nil
	}
	var first backupReport
	report, err := o.awaitReport(ctx, "two checks of the target", func(r backupReport) bool {
		if r.Term != first.Term {
			first = r
		}
		return r.Backup.Checks >= first.Backup.Checks+2
	})
	if err != nil {
		return err
	}
	return o.checkRestorable(ctx, o.backupTarget(), report.Backup.Restorable)
}

// checkPresent waits until the leader calls the present restorable. The first attempt to restore it must then succeed.
func (o *operator) checkPresent(ctx context.Context) error {
	revision := o.present().revision
	if !o.reportsRestorable {
		return o.await(ctx, "the target to restore the present", func(ctx context.Context) error {
			wait.For(ctx, time.Second)
			return o.checkRestorable(ctx, o.backupTarget(), revision)
		})
	}
	what := fmt.Sprintf("revision %d to be restorable", revision)
	_, err := o.awaitReport(ctx, what, func(r backupReport) bool { return r.Backup.Restorable >= revision })
	if err != nil {
		return err
	}
	return o.checkRestorable(ctx, o.backupTarget(), revision)
}

// checkRestorable checks that a target restores a revision, or a later one that was saved meanwhile. Revision 0
// promises nothing.
func (o *operator) checkRestorable(ctx context.Context, dir string, revision uint64) error {
	if revision == 0 {
		return nil
	}
	got, err := o.rehearse(ctx, dir)
	if err := cmp.Or(err, matchesSince(o.states, revision, got)); err != nil {
		return fmt.Errorf("revision %d counts as saved, but the target doesn't restore it:\n%w", revision, err)
	}
	o.tally.figures[rehearsals]++
	return nil
}

// matchesSince checks that got has exactly the values of the state at a revision, or of a later state.
func matchesSince(states []listing, revision uint64, got listing) (err error) {
	for _, state := range slices.Backward(states) {
		err = sameValues(state, got)
		if err == nil || state.revision <= revision {
			break
		}
	}
	return err
}

// rehearse restores a target into a separate cluster of one node, checks that it is closed, and returns its keys.
func (o *operator) rehearse(ctx context.Context, dir string, flags ...string) (got listing, err error) {
	err = o.withCopy(ctx, append([]string{dir}, flags...), func(n *node) error {
		_, open := o.probe(ctx, n)
		return errors.Join(open, o.await(ctx, "the restored keys", func(ctx context.Context) (err error) {
			got, err = n.list(ctx)
			return err
		}))
	})
	return got, err
}

// withCopy runs sett node restore with the arguments source, and calls use while the restored node serves.
func (o *operator) withCopy(ctx context.Context, source []string, use func(*node) error) error {
	p, err := procs.NewNode(o.binary, "copy", o.file(""))
	if err != nil {
		return err
	}
	defer p.Release()
	n := &node{Node: p}
	if err := n.wipe(); err != nil {
		return err
	}
	args := o.withKey("node", "restore", "--data-dir", n.Dir, "--id", n.ID, "--from-cluster", o.clusterID)
	if _, err := o.sett(ctx, append(args, source...)...); err != nil {
		return err
	}
	if err := p.Start(); err != nil {
		return err
	}
	defer p.Kill()
	if err := o.await(ctx, "the restored node", n.ready); err != nil {
		return fmt.Errorf("%w\n%s", err, p.Tail(10))
	}
	return use(n)
}
