package setup

import (
	"slices"
	"testing"
	"time"

	"github.com/settkv/sett/internal/manifest"
	"github.com/settkv/sett/kv"
)

func TestTokenDoesNotGainTheKeptPolicyOfTheSameName(t *testing.T) {
	t.Parallel()
	lost := &manifest.Setup{Policies: []kv.Policy{{Name: kv.Root}}, Tokens: []kv.Token{{Name: "app", Policy: kv.Root}}}
	to := kv.AccessState{Enabled: true, Policies: []kv.Policy{kv.RootPolicy()}}
	plan := NewPlan(to, true, Changes(lost, time.Now()))
	if len(plan.Changes) > 0 || !slices.Contains(plan.Skipped, "app") {
		t.Errorf("%+v", plan)
	}
}

func TestAdministratorIsRestoredBesideAnotherFormOfItsPolicy(t *testing.T) {
	t.Parallel()
	own := kv.Policy{Name: "admin", Cluster: []kv.Permission{kv.PermissionAuth}}
	edited := kv.Policy{Name: "admin", Cluster: []kv.Permission{kv.PermissionAuth, kv.PermissionDebug}}
	lost := &manifest.Setup{Policies: []kv.Policy{edited}, Tokens: []kv.Token{{Name: "deploy", Policy: "admin"}}}
	to := kv.AccessState{Enabled: true, Policies: []kv.Policy{own}}
	if plan := NewPlan(to, true, Changes(lost, time.Now())); len(plan.Skipped) > 0 || len(plan.Changes) != 1 {
		t.Errorf("%+v", plan)
	}
}

func TestRestoredUserHasNoLogins(t *testing.T) {
	t.Parallel()
	lost := &manifest.Setup{Tokens: []kv.Token{{Name: "u", User: true, Since: 50}}}
	for now, want := range map[int64]uint64{1000: 1000, 0: 51} {
		plan := NewPlan(kv.AccessState{}, false, Changes(lost, time.UnixMicro(now)))
		if got := plan.Changes[0].SetToken.Since; got != want {
			t.Errorf("at %d, logins are valid from revision %d, want %d", now, got, want)
		}
	}
}

func TestTokenWithoutPoliciesIsRestored(t *testing.T) {
	t.Parallel()
	changes := Changes(&manifest.Setup{Tokens: []kv.Token{{Name: "t"}}}, time.Now())
	if len(changes) != 2 || changes[0].Check() != nil || changes[1].Check() != nil {
		t.Errorf("%+v", changes)
	}
}
