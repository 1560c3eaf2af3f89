package setup

import (
	"slices"
	"time"

	"github.com/settkv/sett/internal/manifest"
	"github.com/settkv/sett/kv"
)

// Changes returns the tokens and policies of s as the input of NewPlan. They end all logins of the lost cluster, whose
// last changes of passwords may be missing: its access revision is below the number of microseconds since 1970.
func Changes(s *manifest.Setup, now time.Time) (changes []kv.AccessChange) {
	for _, p := range s.Policies {
		changes = append(changes, kv.AccessChange{SetPolicy: &p})
	}
	since := uint64(max(now.UnixMicro(), 0))
	for _, t := range s.Tokens {
		since = max(since, t.Since+1) // this machine's clock may be behind
	}
	for _, t := range s.Tokens {
		if t.User {
			t.Since = since
		} else if t.Policy == "" { // a token can lose its last policy, but can't be created without one
			t.Policy = emptyPolicyName(s)
			changes = append(changes, kv.AccessChange{SetPolicy: &kv.Policy{Name: t.Policy}})
		}
		hidden := t.Password != "" && t.Hash == (kv.Token{}).Hash // no backup has the hash of such a user
		if hidden {
			t.Hash = kv.RandomHash()
		}
		changes = append(changes, kv.AccessChange{SetToken: &t, KeepSecret: hidden})
	}
	if s.Closed {
		changes = append(changes, kv.AccessChange{Edit: &kv.AccessEdit{Kind: kv.EditEnable}})
	}
	return changes
}

func emptyPolicyName(s *manifest.Setup) string {
	name := "no-permissions"
	for slices.ContainsFunc(s.Policies, func(p kv.Policy) bool { return p.Name == name }) {
		name += "_"
	}
	return name
}
