package rolling

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/internal/cli/survey"
	"github.com/settkv/sett/kv"
)

// discovery returns the report of a member, or nil if it has sent none.
func (v view) discovery(m kv.Member) *kv.Discovery {
	for _, n := range v.nodes {
		if n.ServerID == m.ServerID && n.Discovery != nil {
			return n.Discovery
		}
	}
	return nil
}

// comesBack returns an error if a member would not join the cluster with an empty disk and its present settings.
func (v view) comesBack(m kv.Member) error {
	d := v.discovery(m)
	if d == nil {
		return nil
	}
	finds := func(other kv.Member) bool { return slices.Contains(d.JoinLeadsTo, other.ID) }
	isFoundBy := func(other kv.Member) bool {
		theirs := v.discovery(other)
		return theirs == nil || slices.Contains(theirs.JoinLeadsTo, m.ID)
	}
	switch {
	case d.BootstrapExpect == 1:
		return fmt.Errorf("%s has bootstrap-expect 1, so with an empty disk it would form a second cluster", m.ID)
	case d.BootstrapExpect == 0 && !d.HasJoin:
		return fmt.Errorf("%s lacks the setting join, so with an empty disk it would wait for sett join", m.ID)
	case !slices.ContainsFunc(v.Members, finds) && !slices.ContainsFunc(v.Members, isFoundBy):
		return fmt.Errorf("the setting join of %s leads to no other member, so with an empty disk it would stay alone", m.ID)
	}
	return nil
}

// checkSettings returns an error unless all members come back, as far as they have reported their settings.
func (r *Restore) checkSettings(v view, members ...kv.Member) error {
	if r.NewSettings {
		return nil
	}
	for _, m := range members {
		if err := v.comesBack(m); err != nil {
			return fmt.Errorf("%w; restart it with the other nodes in join and without bootstrap-expect 1, "+
				"or give --new-settings if it gets such settings with its new disk", err)
		}
	}
	return nil
}

// warnOfUnknownSettings names the members that checkSettings can't judge.
func (r *Restore) warnOfUnknownSettings(v view) {
	var ids []string
	for _, m := range v.Members {
		if v.discovery(m) == nil {
			ids = append(ids, m.ID)
		}
	}
	if len(ids) > 0 && !r.NewSettings {
		r.say("warning: these nodes are too old to report their settings, and come back only with join and without " +
			"bootstrap-expect 1: " + strings.Join(ids, ", "))
	}
}

var errSplit = errors.New("has formed a second cluster, which is empty, needs no token and takes writes: stop that " +
	"node now, and give it the setting join in place of bootstrap-expect")

// checkSplit returns an error if the node with the new disk has a cluster of its own. checkSettings can't foresee that
// for an old node, or with NewSettings.
func (r *Restore) checkSplit(all survey.View) error {
	j := &r.journal
	if j.Step != kv.RollingReplaced || len(j.Left) == 0 {
		return nil
	}
	id := all.ClusterOf(j.Left[0].ID)
	if id == "" || id == j.Cluster {
		r.splitSince = time.Time{}
		return nil
	}
	r.splitSince = cmp.Or(r.splitSince, time.Now())
	if time.Since(r.splitSince) < joinGrace { // it gives up an unused cluster if its own finds it
		return nil
	}
	return fmt.Errorf("%s %w", j.Left[0].ID, errSplit)
}
