//go:build linux

package soak

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"syscall"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/test/blackbox"
)

// changeMember sends a request about a member through the voters in turn, until one succeeds.
func (r *run) changeMember(ctx context.Context, method, path string) error {
	var errs []error
	for _, n := range r.nodes {
		_, err := blackbox.Fetch(ctx, method, n.URL+"/v1/cluster/members/"+path+"?timeout=1s")
		if err == nil {
			return nil
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// changeMembership adds a voter, or demotes or removes a node. The change runs beside the following faults.
func (r *run) changeMembership(ctx context.Context, t target) (ending, error) {
	n := t.nodes[0]
	switch t.rng.IntN(3) {
	case 0:
		return r.grow(), nil
	case 1:
		demoted := r.requestChange(ctx, http.MethodPost, n.ID+"/demote")
		r.demoted = n
		return func(context.Context) (string, error) { return demoted("it was demoted, and is promoted"), nil }, nil
	default:
		removed := r.requestChange(ctx, http.MethodDelete, n.ID)
		return func(context.Context) (string, error) {
			return removed("it was removed, and joins without data"), n.whileDown(n.wipe)
		}, nil
	}
}

// requestChange retries a change for some seconds in the background. The returned function waits for that, and returns the
// given evidence if the change was acknowledged.
func (r *run) requestChange(ctx context.Context, method, path string) func(evidence string) string {
	r.say("    %s %s", method, path)
	done := make(chan error, 1)
	go func() {
		// A request that has been sent is not canceled, so that it can't take effect after the fault has ended.
		tries, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		done <- retry(tries, path, func(context.Context) error { return r.changeMember(ctx, method, path) })
	}()
	return func(evidence string) string {
		if <-done != nil {
			return ""
		}
		return evidence
	}
}

// grow starts the spare node, which joins by itself. When the fault ends it is killed, and awaitWhole removes it.
func (r *run) grow() ending {
	r.say("    %s joins", r.spare.ID)
	r.spare.release()
	return func(ctx context.Context) (string, error) {
		err := r.await(ctx, r.spare.ID+" to become a voter", func(ctx context.Context) error {
			view, err := blackbox.FetchCluster(ctx, urls(r.nodes))
			if err == nil && !memberOf(view, r.spare).Voter {
				err = errors.New("it has no vote")
			}
			return err
		})
		if err != nil {
			return "", err
		}
		r.spare.hold()
		r.spare.end(syscall.SIGKILL)
		return "one more node became a voter, and is removed", r.spare.wipe()
	}
}

const restorePath = "/v1/snapshot?timeout=15s"

var errCorruptBackup = errors.New("corrupt backup")

// restoring is the state of a round with a restore.
type restoring struct {
	backup []byte
	saved  content // what the backup holds
	acked  bool
}

// save returns a backup from the node, and a listing at the backup's revision.
func (n *node) save(ctx context.Context) ([]byte, listing, error) {
	file, err := call(ctx, http.MethodGet, n.URL+"/v1/snapshot", nil)
	if err != nil {
		return nil, listing{}, err
	}
	b, err := backup.NewReader(bytes.NewReader(file))
	if err != nil {
		return nil, listing{}, fmt.Errorf("%w from %s: %w", errCorruptBackup, n.ID, err)
	}
	defer b.Close()
	keys, err := n.listWith(ctx, fmt.Sprint("&revision=", b.Header().Revision))
	return file, keys, err
}

// saveBackup sets r.restoring. The backup may differ from the last check only by writes of unknown outcome that arrived since.
func (r *run) saveBackup(ctx context.Context) error {
	s, try := restoring{saved: r.content}, 0
	var last error
	err := r.await(ctx, "a backup and the keys at its revision", func(ctx context.Context) error {
		try++
		if s.backup, s.saved.listing, last = r.nodes[try%r.voters].save(ctx); errors.Is(last, errCorruptBackup) {
			return nil // a retry would hide it
		}
		return last
	})
	if err := cmp.Or(err, last); err != nil {
		return err
	}
	if err := r.content.unchanged(s.saved.listing, loosePrefix); err != nil {
		return fmt.Errorf("at the revision of a backup, keys are lost or wrong:\n%w", err)
	}
	r.restoring = &s
	return nil
}

// prepareRestore saves a backup and then changes the content, so that a restore makes a difference.
func (r *run) prepareRestore(ctx context.Context, prefix string) error {
	if err := r.saveBackup(ctx); err != nil {
		return err
	}
	l := r.startLoad(ctx, prefix)
	defer l.stop()
	if err := r.await(ctx, "writes after the backup", func(ctx context.Context) error { return blackbox.AwaitAcked(ctx, l.ledger, 20) }); err != nil {
		return err
	}
	return r.checkLoad(ctx, l)
}

// beginRestore sends the backup to a node. The restore runs beside the following faults.
func (r *run) beginRestore(ctx context.Context, t target) (ending, error) {
	done, file := make(chan error, 1), r.restoring.backup
	go func() {
		// A node that is down gets some time to come back.
		tries, cancel := context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
		_ = retry(tries, "the node", t.nodes[0].ready) // the restore then reports the cause
		_, err := call(ctx, http.MethodPut, t.nodes[0].URL+restorePath, file)
		done <- err
	}()
	return func(context.Context) (string, error) {
		err := <-done
		if r.restoring.acked = err == nil; r.restoring.acked {
			return "the cluster acknowledged the restore", nil
		}
		r.say("    %.300v", err)
		return "", nil
	}, nil
}

// checkRestore checks that all nodes have the content of the backup. After a failed restore they may have the old content
// instead, but no mixture; the restore is then retried, so that the failed one can't take effect in a later round.
func (r *run) checkRestore(ctx context.Context) error {
	got, err := r.listAll(ctx)
	if err != nil {
		return err
	}
	saved := r.restoring.saved
	if !r.restoring.acked {
		if err := r.content.unchanged(got, loosePrefix); err != nil && sameValues(saved.listing, got) != nil {
			return fmt.Errorf("after a failed restore the content is neither that of the backup nor the old one:\n%w", err)
		}
		if _, err := r.insist(ctx, http.MethodPut, restorePath, r.restoring.backup); err != nil {
			return err
		}
		if got, err = r.listAll(ctx); err != nil {
			return err
		}
	}
	if err := sameValues(saved.listing, got); err != nil {
		return fmt.Errorf("after a restore the content is not that of the backup:\n%w", err)
	}
	if revision := got.keys[stillKey(0)].Revision; revision <= r.content.revision {
		return fmt.Errorf("restored keys have revision %d, but the cluster had reached %d", revision, r.content.revision)
	}
	r.content = content{got, saved.loads}
	return nil
}
