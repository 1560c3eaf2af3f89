package role

import (
	"testing"

	"github.com/settkv/sett/kv"
)

func TestFencedSiteLocksOutNoStandbyThatIsSwitching(t *testing.T) {
	r := Record{Phase: kv.StandbyFenced, SourceID: "west"}
	w := Watch{ID: "west", Source: kv.StandbySource{Endpoints: []string{"1", "2"}}}
	rejects := Sight{Alive: true, Rejects: true}
	drained := Sight{Alive: true, ID: "west", Phase: kv.StandbyDrained, Partner: "east"}
	for name, c := range map[string]struct {
		sights []Sight
		want   bool
	}{
		"a writer":               {[]Sight{{Alive: true, ID: "west"}}, true},
		"a rejection":            {[]Sight{rejects, {}}, true},
		"silence":                {[]Sight{{}, {}}, false},
		"an endpoint is unseen":  {[]Sight{rejects}, false},
		"one bad certificate":    {[]Sight{rejects, drained}, false},
		"a standby that rejects": {[]Sight{{Alive: true, Rejects: true, Phase: kv.StandbyDrained}, {}}, false},
	} {
		if got := r.MissesRevocations("east", w, c.sights); got != c.want {
			t.Errorf("%s: locked out: %t", name, got)
		}
	}
}
