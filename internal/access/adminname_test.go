package access

import (
	"testing"

	"github.com/settkv/sett/kv"
)

func TestOnlyAnAdministratorIsReplaced(t *testing.T) {
	all := kv.Policy{Name: "admin", Cluster: []kv.Permission{kv.PermissionAuth}}
	few, app := kv.Policy{Name: "admin"}, kv.Policy{Name: "app"}
	for i, c := range []struct {
		policies []kv.Policy
		tokens   []kv.Token
		want     string
	}{
		{nil, nil, "admin"},
		{[]kv.Policy{all}, []kv.Token{{Name: "admin", Policy: "admin"}}, "admin"},
		{[]kv.Policy{all}, []kv.Token{{Name: "admin", Policy: "admin", User: true}}, "admin2"},
		{[]kv.Policy{few}, nil, "admin2"},
		{[]kv.Policy{all, app}, []kv.Token{{Name: "admin", Policy: "app"}}, "admin2"},
		{[]kv.Policy{few, app}, []kv.Token{{Name: "admin2", Policy: "app"}}, "admin3"},
	} {
		if got := ChooseAdminName(UsualAdminName, c.policies, c.tokens); got != c.want {
			t.Errorf("case %d: got %s, want %s", i, got, c.want)
		}
	}
}
