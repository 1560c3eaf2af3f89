package access

import (
	"cmp"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/settkv/sett/kv"
)

const (
	defaultTTL = 5 * time.Minute
	// maxTokenBytes leaves room for the claims of another issuer.
	maxTokenBytes = 16 << 10
	// maxRemembered bounds the tokens that a node remembers. Others are verified for each request, and are not renewed.
	maxRemembered = 200_000
)

// claims are those of etcd's tokens. Revision is that of the kv.AccessState in which the password was checked.
type claims struct {
	Username string  `json:"username"`
	Revision float64 `json:"revision"`
	jwt.RegisteredClaims
}

// remembered is a token whose signature is right.
type remembered struct {
	user     string
	revision uint64
	end      time.Time
	since    uint64 // of the user whose key has verified it
}

// LoginTokens makes and verifies the tokens of logins. It is safe for concurrent use.
type LoginTokens struct {
	keys *LoginKeys
	ttl  time.Duration

	mu    sync.Mutex
	known map[[32]byte]remembered // by the hash of the token
	swept time.Time
}

// NewLoginTokens returns Tokens that remember none yet.
func NewLoginTokens(cfg LoginConfig) *LoginTokens {
	return &LoginTokens{keys: cfg.Keys, ttl: cmp.Or(cfg.TTL, defaultTTL), known: map[[32]byte]remembered{}}
}

// ResemblesLogin reports whether token has the form of a login's.
func ResemblesLogin(token string) bool {
	return strings.HasPrefix(token, "eyJ") && len(token) <= maxTokenBytes && strings.Count(token, ".") == 2
}

func (t *LoginTokens) keysOf(user kv.Token) *LoginKeys {
	if t.keys != nil {
		return t.keys
	}
	secret := append(user.Hash[:], user.Password...)
	return &LoginKeys{jwt.SigningMethodHS256, secret, secret}
}

// Issue returns a token for a user whose password was right at a revision of the kv.AccessState.
func (t *LoginTokens) Issue(user kv.Token, revision uint64, now time.Time) (string, error) {
	k := t.keysOf(user)
	if k.private == nil {
		return "", kv.Errorf(kv.CodeConflict, "this node only verifies tokens; get one from their issuer, or add priv-key to --auth-token")
	}
	end := jwt.NewNumericDate(now.Add(t.ttl + time.Second - 1)) // it is cut to seconds
	return jwt.NewWithClaims(k.method, claims{user.Name, float64(revision), jwt.RegisteredClaims{ExpiresAt: end}}).SignedString(k.private)
}

// Verify returns the user whose login token is. ok is false if the token is forged or has expired, or if the user's
// password or secret has changed since. named returns the token with a name.
func (t *LoginTokens) Verify(token string, named func(string) (kv.Token, bool), now time.Time) (user kv.Token, ok bool) {
	hash := kv.HashToken(token)
	t.mu.Lock()
	r, ok := t.known[hash]
	t.mu.Unlock()
	// The revision of a login at the other cluster of a pair can be above that of a later password here.
	if current, _ := named(r.user); !ok || !now.Before(r.end) || current.Since != r.since {
		if r, ok = t.parse(token, named, now); !ok {
			return kv.Token{}, false
		}
	}
	if user, ok = named(r.user); !ok || !user.User || r.revision < user.Since {
		return kv.Token{}, false
	}
	if t.keys == nil {
		r.end = now.Add(t.ttl)
	}
	t.remember(hash, r, now)
	return user, true
}

func (t *LoginTokens) parse(token string, named func(string) (kv.Token, bool), now time.Time) (r remembered, ok bool) {
	var c claims
	var user kv.Token
	_, err := jwt.ParseWithClaims(token, &c, func(*jwt.Token) (any, error) {
		user, _ = named(c.Username)
		if t.keys == nil && user.Password == "" { // the Hash of another token is no secret: its holder has sent it
			return nil, jwt.ErrTokenUnverifiable
		}
		return t.keysOf(user).public, nil
	}, jwt.WithValidMethods([]string{t.keysOf(kv.Token{}).method.Alg()}), jwt.WithTimeFunc(func() time.Time { return now }))
	r = remembered{c.Username, uint64(min(max(c.Revision, 0), 1<<62)), now.Add(t.ttl), user.Since}
	if c.ExpiresAt != nil {
		r.end = c.ExpiresAt.Time
	}
	return r, err == nil
}

func (t *LoginTokens) remember(hash [32]byte, r remembered, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now.Sub(t.swept) > time.Minute {
		t.swept = now
		maps.DeleteFunc(t.known, func(_ [32]byte, r remembered) bool { return !now.Before(r.end) })
	}
	if _, ok := t.known[hash]; ok || len(t.known) < maxRemembered {
		t.known[hash] = r
	}
}
