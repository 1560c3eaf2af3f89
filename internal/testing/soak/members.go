//go:build linux

package soak

import (
	"context"
	"errors"
	"net/http"
	"syscall"
	"time"

	"github.com/settkv/sett/internal/testing/blackbox"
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
