package fsm

import (
	"testing"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
)

func TestAccessRevisionNeverFalls(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.apply(command.OfNumbers(command.KindLevel, feature.Level4))
	user := kv.NewUser("u", "")
	user.Since = 500
	m.apply(EncodeAccess(kv.AccessChange{SetToken: &user}))
	m.restart()
	if got, _ := m.Access().Named("u"); got.Since != 500 || m.Access().Revision() < 500 || !m.Access().NeverRevoked() {
		t.Errorf("logins are valid from %d, and the state is %+v", got.Since, m.Access().a.accessJSON)
	}
	login := m.Access().Revision() + 100 // of a lost node, which was ahead
	m.apply(EncodeRecover("new"))
	user.Hash = kv.RandomHash()
	m.apply(EncodeAccess(kv.AccessChange{SetToken: &user}))
	if got, _ := m.Access().Named("u"); got.Since <= login || m.Access().NeverRevoked() {
		t.Errorf("after a new secret, logins are valid from %d, and the state is %+v", got.Since, m.Access().a.accessJSON)
	}
}
