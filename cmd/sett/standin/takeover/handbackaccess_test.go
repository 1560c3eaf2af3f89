package takeover

import (
	"testing"

	"github.com/settkv/sett/kv"
)

func TestOnlyUsersGoBackWithoutForce(t *testing.T) {
	user, token := kv.Token{Name: "root", User: true}, kv.Token{Name: "shop"}
	if err := checkProtection(false, true, []kv.Token{user}); err != nil {
		t.Error(err)
	}
	if err := checkProtection(false, false, []kv.Token{token}); err != nil {
		t.Errorf("no client needs the token: %v", err)
	}
	if checkProtection(false, true, []kv.Token{user, token}) == nil {
		t.Error("the token is dropped without --force")
	}
}
