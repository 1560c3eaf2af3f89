package fsm

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

func TestAccess(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	admin := &kv.Policy{Name: "admin", Cluster: []kv.Permission{kv.PermissionAuth}}
	token := func(name, policy, secret string) *kv.Token {
		return &kv.Token{Name: name, Policy: policy, Hash: kv.HashToken(secret)}
	}
	change := func(c kv.AccessChange, want error) {
		t.Helper()
		var err error
		if r := m.apply(EncodeAccess(c))[0]; r.Err != nil {
			err = r.Err
		}
		if !errors.Is(err, want) && !(want == nil && err == nil) {
			t.Errorf("%+v: %v, want %v", c, err, want)
		}
	}
	change(kv.AccessChange{Enable: true}, kv.ErrConflict) // nobody could change tokens any more
	change(kv.AccessChange{SetToken: token("t", "none", "x")}, kv.ErrInvalidArgument)
	enable := kv.AccessChange{Enable: true, SetPolicy: admin, SetToken: token("admin", "admin", "secret")}
	change(enable, nil)
	change(enable, nil) // retried
	change(kv.AccessChange{Enable: true, SetPolicy: admin, SetToken: token("admin", "admin", "another")}, kv.ErrConflict)
	change(kv.AccessChange{SetPolicy: &kv.Policy{Name: "reader", Rules: []kv.Rule{{Prefix: "a/", Rights: []kv.Permission{kv.PermissionRead}}, {Prefix: "a/\xff"}}}}, nil)
	change(kv.AccessChange{SetToken: token("r", "reader", "r1")}, nil)
	change(kv.AccessChange{SetToken: token("s", "reader", "r1")}, kv.ErrConflict)
	change(kv.AccessChange{DropPolicy: "reader"}, kv.ErrConflict)
	change(kv.AccessChange{DropToken: "admin"}, kv.ErrConflict)
	change(kv.AccessChange{SetPolicy: &kv.Policy{Name: "admin"}}, kv.ErrConflict)
	change(kv.AccessChange{SetToken: token("r", "reader", "r2")}, nil) // another secret
	for _, when := range []string{"applied", "restarted"} {
		a := m.Access()
		if _, _, ok := a.Token(kv.HashToken("r1")); ok || !a.Enabled() {
			t.Errorf("%s: the old secret of a token is accepted", when)
		}
		if tok, p, ok := a.Token(kv.HashToken("r2")); !ok || tok.Name != "r" || !p.Allows("a/b", kv.PermissionRead) || p.Allows("b", kv.PermissionRead) || p.Allows("a/\xff", kv.PermissionRead) {
			t.Errorf("%s: %+v %+v %v", when, tok, p, ok)
		}
		if len(a.Tokens()) != 2 || len(a.Policies()) != 2 {
			t.Errorf("%s: %v %v", when, a.Tokens(), a.Policies())
		}
		m.restart()
	}
	change(kv.AccessChange{DropToken: "r"}, nil)
	change(kv.AccessChange{DropToken: "r"}, nil)
	if _, _, ok := m.Access().Token(kv.HashToken("r2")); ok {
		t.Error("a revoked token is accepted")
	}
	change(kv.AccessChange{DropPolicy: strings.Repeat("n", 70_000)}, nil)
	change(kv.AccessChange{DropToken: strings.Repeat("n", 70_000)}, nil)
	badName := EncodeAccess(kv.AccessChange{SetPolicy: &kv.Policy{Name: "no\nname"}})
	if _, err := command.Check(badName); !errors.Is(err, kv.ErrInvalidArgument) {
		t.Errorf("a malformed policy would enter the log: %v", err)
	}
}

// Every node holds all policies in memory, from its start on.
func TestPoliciesTakeBoundedMemory(t *testing.T) {
	long.NoRace(t)
	t.Parallel()
	m := newMachine(t)
	var rules []kv.Rule
	for i := range kv.MaxPolicyRules {
		rules = append(rules, kv.Rule{Prefix: fmt.Sprintf("%04d", i), Rights: []kv.Permission{kv.PermissionRead}})
	}
	set := func(name string) *kv.Error {
		return m.apply(EncodeAccess(kv.AccessChange{SetPolicy: &kv.Policy{Name: name, Rules: rules}}))[0].Err
	}
	n := 0
	var err *kv.Error
	for ; n < 500 && err == nil; n++ {
		err = set(fmt.Sprint("p", n))
	}
	if err == nil || err.Code != kv.CodeConflict || err.Outcome != kv.OutcomeNotApplied || len(m.Access().Policies()) != n-1 {
		t.Fatalf("%d policies of %d prefixes: %v", n, len(rules), err)
	}
	if err := set("p0"); err != nil {
		t.Errorf("a policy can't be replaced by one of equal size: %v", err)
	}
	m.apply(EncodeAccess(kv.AccessChange{DropPolicy: "p1"}))
	if err := set("other"); err != nil {
		t.Errorf("no space after a deletion: %v", err)
	}
}

// A policy that the data store can't hold would stop every node for good.
func TestPolicyFitsTheStore(t *testing.T) {
	t.Parallel()
	var rules []kv.Rule
	for i := range kv.MaxPolicyRules {
		rules = append(rules, kv.Rule{Prefix: fmt.Sprintf("%0300d", i)})
	}
	badRules := EncodeAccess(kv.AccessChange{SetPolicy: &kv.Policy{Name: "p", Rules: rules}})
	if _, err := command.Check(badRules); !errors.Is(err, kv.ErrInvalidArgument) {
		t.Errorf("a policy with %d bytes of prefixes would enter the log: %v", 300*len(rules), err)
	}
}

func TestCommandsNeedTheirPermit(t *testing.T) {
	t.Parallel()
	const start, end = 1_000_000, 2_000_000
	token := kv.Token{Name: "t", Policy: "p", Hash: kv.HashToken("t"), ExpiresAt: codec.TimeOf(end)}
	policy := kv.Policy{Name: "p", Cluster: []kv.Permission{kv.PermissionMembers}}
	for name, tt := range map[string]struct {
		change kv.AccessChange
		at     uint64
		holds  bool
	}{
		"same rules":        {kv.AccessChange{SetPolicy: &policy, SetToken: &token}, end - 1, true},
		"another token":     {kv.AccessChange{SetToken: &kv.Token{Name: "u", Policy: "p"}}, start, true},
		"expired":           {kv.AccessChange{}, end, false},
		"revoked":           {kv.AccessChange{DropToken: "t"}, start, false},
		"rotated":           {kv.AccessChange{SetToken: &kv.Token{Name: "t", Policy: "p"}}, start, false},
		"fewer permissions": {kv.AccessChange{SetPolicy: &kv.Policy{Name: "p"}}, start, false},
		"another policy":    {kv.AccessChange{SetPolicy: &kv.Policy{Name: "q"}, SetToken: &kv.Token{Name: "t", Policy: "q", Hash: token.Hash}}, start, false},
	} {
		m := newMachine(t)
		m.ApplyBatch([]Log{m.entry(start, EncodeAccess(kv.AccessChange{SetPolicy: &policy, SetToken: &token}), EncodeAccess(kv.AccessChange{
			Enable: true, SetPolicy: &kv.Policy{Name: "a", Cluster: []kv.Permission{kv.PermissionAuth}}, SetToken: &kv.Token{Name: "a", Policy: "a", Hash: kv.HashToken("a")},
		}))})
		permit := m.Access().Permit(token)
		m.restart()
		cmd := EncodeCompact(1)
		r := m.ApplyBatch([]Log{m.entry(tt.at, EncodeAccess(tt.change), command.EncodePermitted(permit, cmd),
			command.EncodePermitted(PermitOpen, cmd), command.EncodePermitted(PermitAlways, cmd))})[0]
		if r[0].Err != nil || (r[1].Err == nil) != tt.holds || r[2].Err == nil || r[3].Err != nil {
			t.Errorf("%s: the change: %v; the token: %v; no token: %v; a node: %v", name, r[0].Err, r[1].Err, r[2].Err, r[3].Err)
		}
	}
}

// Otherwise a thief could hold up its revocation by changing the administrator's policy again and again.
func TestAdministratorsPermitSurvivesChangesOfPolicy(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	token := kv.Token{Name: "a", Policy: "a"}
	m.apply(EncodeAccess(kv.AccessChange{Enable: true, SetPolicy: &kv.Policy{Name: "a", Cluster: []kv.Permission{kv.PermissionAuth}}, SetToken: &token}))
	change := command.EncodePermitted(m.Access().Permit(token), EncodeAccess(kv.AccessChange{
		SetPolicy: &kv.Policy{Name: "a", Cluster: []kv.Permission{kv.PermissionAuth, kv.PermissionDebug}},
	}))
	if r := m.apply(change, change); r[1].Err != nil {
		t.Error(r[1].Err)
	}
}

func TestFullTableOfOutcomesTakesRevocations(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.results.Limits.Records = 1
	once := func(key string, cmd []byte) []byte { return command.EncodeOnce(kv.Idempotency{Key: key}, 0, cmd) }
	r := m.apply(once("a", EncodeUnpin("p")), once("b", EncodeUnpin("p")), once("c", EncodeAccess(kv.AccessChange{DropToken: "t"})))
	if !errors.Is(r[1].Err, kv.ErrOverloaded) || r[2].Err != nil {
		t.Errorf("another command: %v; a revocation: %v", r[1].Err, r[2].Err)
	}
}

func TestEndThatCannotBeStoredIsRejected(t *testing.T) {
	t.Parallel()
	badTime := `{"set_token":{"Name":"t","Policy":"p","ExpiresAt":"2030-01-01T00:00:00+24:00"}}`
	if _, err := command.Check(append([]byte{command.KindAccess}, badTime...)); err == nil {
		t.Error("the command may enter the log")
	}
}
