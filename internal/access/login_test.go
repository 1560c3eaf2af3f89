package access

import (
	"context"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

func only(user kv.Token) func(string) (kv.Token, bool) {
	return func(name string) (kv.Token, bool) { return user, name == user.Name }
}

func issue(t *testing.T, cfg LoginConfig, user kv.Token, now time.Time) string {
	t.Helper()
	token, err := NewLoginTokens(cfg).Issue(user, user.Since, now)
	if err != nil || !ResemblesLogin(token) {
		t.Fatal(token, err)
	}
	return token
}

func TestUseRenewsALoginOnThatNode(t *testing.T) {
	user, start := kv.NewUser("app", "hash"), time.Unix(1e9, 0)
	token, node := issue(t, LoginConfig{}, user, start), NewLoginTokens(LoginConfig{})
	for _, step := range []struct {
		node   *LoginTokens
		minute int
		want   bool
	}{{node, 4, true}, {node, 8, true}, {NewLoginTokens(LoginConfig{}), 8, false}, {node, 14, false}} {
		if _, ok := step.node.Verify(token, only(user), start.Add(time.Duration(step.minute)*time.Minute)); ok != step.want {
			t.Errorf("in minute %d: %v", step.minute, ok)
		}
	}
}

func TestTokenWithoutPasswordHasNoLogin(t *testing.T) {
	user, now := kv.Token{Name: "app", User: true, Hash: kv.HashToken("secret")}, time.Now()
	if _, ok := NewLoginTokens(LoginConfig{}).Verify(issue(t, LoginConfig{}, user, now), only(user), now); ok {
		t.Error("the hash of a token has signed a login")
	}
}

func newKeys(t *testing.T) (private, public []byte) {
	t.Helper()
	pub, priv, _ := ed25519.GenerateKey(nil)
	private, err1 := x509.MarshalPKCS8PrivateKey(priv)
	public, err2 := x509.MarshalPKIXPublicKey(pub)
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public})
}

func TestOperatorsKeys(t *testing.T) {
	private, public := newKeys(t)
	otherPrivate, _ := newKeys(t)
	config := func(private, public []byte) LoginConfig {
		keys, err := ParseLoginKeys("EdDSA", private, public)
		if err != nil {
			t.Fatal(err)
		}
		return LoginConfig{Keys: keys}
	}
	user, now := kv.NewUser("app", "hash"), time.Now()
	token, verifier := issue(t, config(private, public), user, now), NewLoginTokens(config(nil, public))
	changed := user
	changed.Since++
	for _, c := range []struct {
		name, token string
		user        kv.Token
		minute      int
		want        bool
	}{
		{"valid", token, user, 4, true},
		{"new password", token, changed, 4, false},
		{"deleted", token, kv.Token{}, 4, false},
		{"expired despite its use", token, user, 6, false},
		{"other key", issue(t, config(otherPrivate, nil), user, now), user, 0, false},
		{"other method", issue(t, LoginConfig{}, user, now), user, 0, false},
	} {
		if _, ok := verifier.Verify(c.token, only(c.user), now.Add(time.Duration(c.minute)*time.Minute)); ok != c.want {
			t.Errorf("%s: %v", c.name, ok)
		}
	}
	if _, err := verifier.Issue(user, 1, now); !errors.Is(err, kv.ErrConflict) {
		t.Errorf("a token without a private key: %v", err)
	}
	for method, want := range map[string]string{"EdDSA": "does not belong", "RS256": "no key for RS256", "none": "unknown sign-method"} {
		if _, err := ParseLoginKeys(method, otherPrivate, public); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", method, err)
		}
	}
}

func TestFleetLogsInWithoutACore(t *testing.T) {
	p := NewPasswords(LoginConfig{Cost: 4})
	hash, err := p.Hash(t.Context(), "right")
	if ok, _ := p.Check(t.Context(), "a", hash, "right"); !ok || err != nil {
		t.Fatal(ok, err)
	}
	for range cap(p.cores) {
		p.cores <- struct{}{}
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var fleet sync.WaitGroup
	for i := range 1000 {
		fleet.Go(func() {
			password := map[bool]string{true: "wrong", false: "right"}[i == 0]
			if ok, err := p.Check(ctx, strconv.Itoa(i%3), hash, password); ok != (i != 0) || err != nil {
				t.Errorf("%s: %v, %v", password, ok, err)
			}
		})
	}
	fleet.Wait()
	if len(p.queues) != 0 {
		t.Errorf("%d queues are left", len(p.queues))
	}
}

func TestLoginsOfAnAddressTakeTurns(t *testing.T) {
	p := NewPasswords(LoginConfig{Cost: 4})
	hash, _ := p.Hash(t.Context(), "right")
	q, _ := p.join("a")
	q.turn <- struct{}{}
	if ok, err := p.Check(t.Context(), "b", hash, "right"); !ok {
		t.Errorf("another address: %v", err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if ok, err := p.Check(ended, "a", hash, "right"); ok || !errors.Is(err, kv.ErrOverloaded) {
		t.Errorf("a guess out of turn: %v, %v", ok, err)
	}
	q.logins = maxWaiting
	if _, err := p.Check(t.Context(), "a", hash, "right"); !errors.Is(err, kv.ErrOverloaded) {
		t.Errorf("beyond the limit: %v", err)
	}
}
