package kv

import "slices"

// Margin says how far a cluster is from the loss of its quorum.
type Margin struct {
	// Voters counts all voters, and Ready those that respond and pass their readiness checks.
	Voters int `json:"voters"`
	Ready  int `json:"ready"`
	// MayFail is how many of the ready voters may fail while the others remain a majority that reach each other.
	// It is never negative.
	MayFail int `json:"may_fail"`
	// Gone has the names of the voters that don't respond. They count for the majority until they are removed.
	Gone []string `json:"gone,omitempty"`
	// Cuts has the failed links between ready voters.
	Cuts []Cut `json:"cuts,omitempty"`
}

// Cut is a link that has failed its test: the voter named From gets no response from the voter named To.
type Cut struct {
	From string `json:"from"`
	To   string `json:"to"`
	// TimedOut is set if the test has only run out of time. The cause can be an overload, or lost packets.
	TimedOut bool `json:"timed_out,omitzero"`
}

// Connected returns the size of a group of ready voters that all reach each other. It leaves out the voter with the
// most cuts until no cut remains, so a bigger group may exist if there are many.
func (m Margin) Connected() int {
	size := m.Ready
	for cuts := slices.Clone(m.Cuts); len(cuts) > 0; size-- {
		counts, worst := map[string]int{}, cuts[0].From
		for _, c := range cuts {
			for _, name := range []string{c.From, c.To} {
				counts[name]++
				if counts[name] > counts[worst] {
					worst = name
				}
			}
		}
		cuts = slices.DeleteFunc(cuts, func(c Cut) bool { return c.From == worst || c.To == worst })
	}
	return size
}

// NewMargin returns the margin of a cluster from the reports of its members. It calls votes with their server ids.
func NewMargin(reports []NodeReport, votes func(serverID string) bool) Margin {
	var m Margin
	var ready []NodeReport
	for _, r := range reports {
		if !votes(r.ServerID) {
			continue
		}
		m.Voters++
		if !r.Responded {
			m.Gone = append(m.Gone, r.ID)
		} else if !slices.ContainsFunc(r.Checks, func(c Check) bool { return !c.OK }) {
			ready = append(ready, r)
		}
	}
	m.Ready = len(ready)
	for _, from := range ready {
		for _, to := range ready {
			if slices.Contains(from.Unreached, to.ServerID) {
				m.Cuts = append(m.Cuts, Cut{From: from.ID, To: to.ID, TimedOut: slices.Contains(from.TimedOut, to.ServerID)})
			}
		}
	}
	majority := m.Voters/2 + 1
	m.MayFail = max(m.Connected()-majority, 0)
	return m
}
