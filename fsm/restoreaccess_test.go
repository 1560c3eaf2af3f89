package fsm

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
)

// loadForSwitch loads one key, and returns the exact switch to rev with the changes.
func (m *machine) loadForSwitch(t *testing.T, rev kv.Revision, changes ...kv.AccessChange) []byte {
	t.Helper()
	id := m.index + 1
	m.apply(EncodeRestoreBegin(id, 0), loadOf(t, id, 0, true, entryAt("k", "restored", 1, 1, 0)))
	access, err := command.EncodeSwitchAccess(changes)
	if err != nil {
		t.Fatal(err)
	}
	cmd := append(encodeExact(id, 1, rev, [32]byte{1}), access...)
	if _, err := command.Check(cmd); err != nil {
		t.Fatal(err)
	}
	return cmd
}

func (m *machine) accessText() string {
	a := m.Access()
	return fmt.Sprintf("%+v %+v %s", a.a.accessJSON, a.Tokens(), codec.EncodeJSON(a.Policies()))
}

func closingChanges(secret string) []kv.AccessChange {
	return []kv.AccessChange{
		{SetPolicy: new(kv.RootPolicy())},
		{SetToken: &kv.Token{Name: "admin", Policy: kv.Root, Hash: kv.HashToken(secret)}},
		{Edit: &kv.AccessEdit{Kind: kv.EditEnable}},
	}
}

func TestSwitchChangesKeysAndUsersOrNeither(t *testing.T) {
	t.Parallel()
	m := newRestorable(t)
	before := m.accessText()
	fails := func(cmd []byte) {
		t.Helper()
		r := m.apply(cmd)[0]
		if r.Err == nil || m.Info().Keys != 0 || m.accessText() != before || m.metadata.restore != nil {
			t.Fatalf("%v: %d keys, %s", r.Err, m.Info().Keys, m.accessText())
		}
	}
	fails(m.loadForSwitch(t, 1, closingChanges("a")...))
	fails(m.loadForSwitch(t, 9, append(closingChanges("a"), kv.AccessChange{SetPolicy: &kv.Policy{Name: kv.Root}})...))

	first := m.loadForSwitch(t, 9, closingChanges("a")...)
	m.mustApply(first)
	if r := m.apply(m.loadForSwitch(t, 9, closingChanges("b")...))[0]; !r.Restored.Repeated {
		t.Errorf("the same keys: %+v", r)
	}
	m.mustApply(first) // a retry must not bring its token back
	m.restart()
	if _, _, ok := m.Access().Token(kv.HashToken("b")); !ok || !m.Access().Enabled() || m.Info().Keys != 1 {
		t.Errorf("%d keys, %s", m.Info().Keys, m.accessText())
	}
}

func TestUsersOfASwitchAreInForceBeforeItsKeys(t *testing.T) {
	t.Parallel()
	m := newRestorable(t)
	cmd := m.loadForSwitch(t, 9, closingChanges("a")...)
	m.mu.Lock()
	defer m.mu.Unlock()
	b, err := m.newBatch()
	if err != nil {
		t.Fatal(err)
	}
	defer b.close()
	_, err = b.applyCommand(cmd, true)
	if err != nil || !m.Access().Enabled() {
		t.Errorf("the commit would make the key readable without a token: %v", err)
	}
	if err := b.flush(); err != nil {
		t.Fatal(err)
	}
	m.publish()
}

func randomSwitchChange(rng *rand.Rand) kv.AccessChange {
	policy := func() string { return []string{"p", "q", kv.Root}[rng.IntN(3)] }
	switch rng.IntN(8) {
	case 0:
		return kv.AccessChange{Edit: &kv.AccessEdit{Kind: kv.EditEnable}}
	case 1, 2:
		cluster := []kv.Permission{kv.PermissionAuth}
		return kv.AccessChange{SetPolicy: &kv.Policy{Name: policy(), Cluster: cluster[rng.IntN(2):]}}
	}
	token := kv.Token{Name: fmt.Sprint("t", rng.IntN(3)), Hash: [32]byte{byte(rng.IntN(20))}, User: rng.IntN(2) == 0}
	if token.User {
		token.Since = rng.Uint64N(50)
	}
	if rng.IntN(4) == 0 {
		token.ExpiresAt = codec.TimeOf(1 << 40)
	}
	token = token.WithPolicies(policy(), policy())
	return kv.AccessChange{SetToken: &token, KeepSecret: token.User && rng.IntN(2) == 0}
}

func TestUsersOfASwitchApplyAsOneByOne(t *testing.T) {
	t.Parallel()
	for seed := range uint64(6) {
		rng := rand.New(rand.NewPCG(seed, 0))
		single, together := newRestorable(t), newRestorable(t)
		var passed []kv.AccessChange
		for range 80 {
			c := randomSwitchChange(rng)
			want := single.apply(EncodeAccess(c))[0].Err
			if want == nil {
				passed = append(passed, c)
			} else if r := together.apply(together.loadForSwitch(t, 9, append(passed, c)...))[0]; r.Err == nil {
				t.Fatalf("seed %d: %s passes, want %v", seed, codec.EncodeJSON(c), want)
			}
			if len(passed) < 6 {
				continue
			}
			together.mustApply(together.loadForSwitch(t, 9, passed...))
			passed = nil
			if got, want := together.accessText(), single.accessText(); got != want {
				t.Fatalf("seed %d:\n%s, want\n%s", seed, got, want)
			}
		}
	}
}
