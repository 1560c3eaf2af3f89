package fsm

import (
	"testing"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
)

// Nodes of the third feature level reject the renewal, so all nodes must until the level has risen.
func TestUsersShareTheLeasesOfDeletedOwnersFromTheFourthLevel(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.apply(command.OfNumbers(command.KindLevel, feature.Level3))
	root, user := kv.NewUser(kv.Root, "").WithPolicies(kv.Root), kv.NewUser("u", "")
	m.apply(EncodeAccess(kv.AccessChange{SetPolicy: new(kv.RootPolicy()), SetToken: &root, Enable: true}))
	m.apply(EncodeAccess(kv.AccessChange{SetToken: &user}), command.EncodeGrant(7, 0, time.Hour, "deleted"))
	renew := command.EncodePermitted(m.Access().Permit(user), EncodeRenew(7))
	if err := m.apply(renew)[0].Err; err == nil || err.Code != kv.CodeForbidden {
		t.Errorf("at the third level: %v", err)
	}
	m.apply(command.OfNumbers(command.KindLevel, feature.Level4))
	if err := m.apply(renew)[0].Err; err != nil {
		t.Errorf("at the fourth level: %v", err)
	}
}
