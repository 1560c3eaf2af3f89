package kv

import "slices"

// Margin says how far a cluster is from the loss of its quorum.
type Margin struct {
	// Voters counts all voters, and Ready those that respond and pass their readiness checks.
	Voters int `json:"voters"`
	Ready  int `json:"ready"`
	// MayFail is how many of the ready voters may fail while the others remain a majority. It is never negative.
	MayFail int `json:"may_fail"`
	// Gone has the names of the voters that don't respond. They count for the majority until they are removed.
	Gone []string `json:"gone,omitempty"`
}

// NewMargin returns the margin of a cluster from the reports of its members. It calls votes with their server ids.
func NewMargin(reports []NodeReport, votes func(serverID string) bool) Margin {
	var m Margin
	for _, r := range reports {
		if !votes(r.ServerID) {
			continue
		}
		m.Voters++
		if !r.Responded {
			m.Gone = append(m.Gone, r.ID)
		} else if !slices.ContainsFunc(r.Checks, func(c Check) bool { return !c.OK }) {
			m.Ready++
		}
	}
	majority := m.Voters/2 + 1
	m.MayFail = max(m.Ready-majority, 0)
	return m
}
