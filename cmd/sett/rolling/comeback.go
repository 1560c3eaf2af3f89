package rolling

import (
	"fmt"
	"slices"

	"github.com/settkv/sett/cmd/sett/status"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

// discovery returns the report of a member, or nil if it has sent none.
func (v view) discovery(m kv.Member) *kv.Discovery {
	n, _ := roster.Find(v.nodes, func(n status.Node) bool { return n.ServerID == m.ServerID && n.Discovery != nil })
	return n.Discovery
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

// checkLevel returns an error if one member alone holds the feature level down. The level would rise while it is out,
// and it could not return.
func (r *Restore) checkLevel(v view) error {
	var holders []string
	for _, m := range v.Members {
		i := slices.IndexFunc(v.nodes, func(n status.Node) bool { return n.ServerID == m.ServerID })
		if i >= 0 && holdsLevel(v.nodes[i].Findings) {
			holders = append(holders, m.ID)
		}
	}
	if len(holders) != 1 || r.NewSettings {
		return nil
	}
	return fmt.Errorf("only %s holds the cluster at feature level %d, which would rise for good while it is out; finish "+
		"or take back the upgrade first, or give --new-settings if it is upgraded with its new disk",
		holders[0], v.FeatureLevel)
}

// holdsLevel reports whether the findings are those of a node with hold-feature-level, or are unknown.
func holdsLevel(findings *[]kv.Finding) bool {
	held := func(f kv.Finding) bool { return f.Code == health.LevelHeld }
	return findings == nil || slices.ContainsFunc(*findings, held)
}
