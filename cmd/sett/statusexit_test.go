package main

import (
	"strings"
	"testing"
)

func TestStatusFailsUnlessAllIsWell(t *testing.T) {
	t.Parallel()
	three := []string{"n1", "n2", "n3"}
	for says, v := range map[string]viewer{
		"":                               {id: "n1", cluster: "c", leader: "n1", members: three},
		"no quorum: the voters are gone": {id: "n1", cluster: "c", members: three},
		"no quorum":                      {id: "n1"},
		"needs attention: node-down":     {id: "n1", cluster: "c", leader: "n1", members: []string{"n1", "n2", "gone"}},
	} {
		endpoint := v.start(t)
		for _, output := range []string{"", "-o wide", "-o json", "-o raw"} {
			r := settAt(t, "status "+output, endpoint)
			if want := min(len(says), exitOther); r.code != want || !strings.Contains(r.stderr, says) || r.out == "" {
				t.Errorf("status %s: %+v, want exit code %d and %q", output, r, want, says)
			}
		}
		if r := settAt(t, "health", endpoint); (r.code == exitDone) != (v.leader != "") {
			t.Errorf("health beside %q: %+v", says, r)
		}
	}
}

func TestRollingSnapshotRefusesEndpointsOfTwoClusters(t *testing.T) {
	t.Parallel()
	n1 := viewer{id: "n1", cluster: "c", leader: "n1", members: []string{"n1"}}.start(t)
	m1 := viewer{id: "m1", cluster: "d", leader: "m1", members: []string{"m1"}}.start(t)
	r := settAt(t, "snapshot rolling "+t.TempDir(), n1, m1)
	if r.code == exitDone || !strings.Contains(r.stderr, "two clusters") {
		t.Errorf("%+v", r)
	}
}

func TestStatusGivesTheReasonForALostQuorumOnce(t *testing.T) {
	t.Parallel()
	const reason = "the voters are gone"
	endpoint := viewer{id: "n1", cluster: "c", members: []string{"n1", "n2", "n3"}, unready: reason}.start(t)
	r := settAt(t, "status", endpoint)
	if r.code != exitOther || strings.Count(r.out+r.stderr, reason) != 1 || !strings.Contains(r.stderr, "no quorum") {
		t.Errorf("%+v", r)
	}
}
