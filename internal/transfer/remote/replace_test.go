package remote

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/settkv/sett/internal/state/setup"
	"github.com/settkv/sett/internal/transfer"
	"github.com/settkv/sett/kv"
)

// The upload has no client, so any request would panic.
func TestRoleThatFitsNoRequestIsRefusedBeforeAnyChange(t *testing.T) {
	big := kv.Policy{Name: "big", Rules: slices.Repeat([]kv.Rule{{Prefix: strings.Repeat("k", 1000)}}, 70)}
	changes := []kv.AccessChange{{SetPolicy: &kv.Policy{Name: "small"}}, {SetPolicy: &big}}
	u := upload{plan: &transfer.Plan{}}
	_, err := u.sendWith(t.Context(), &transfer.Users{Plan: &setup.Plan{Changes: changes}}, nil, nil)
	if !strings.Contains(fmt.Sprint(err), `"big" has more than 64 KiB`) {
		t.Errorf("got %v", err)
	}
}
