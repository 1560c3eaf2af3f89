package fsm

import (
	"crypto/sha256"
	"time"

	"github.com/settkv/sett/kv"
)

// Permit names the rules that allowed a command: the hash of a token, followed by that of its policy (ADR 0034).
type Permit string

const (
	// PermitOpen holds while requests need no token.
	PermitOpen Permit = ""
	// PermitAlways is the permit of nodes and of the bearers of the cluster secret.
	PermitAlways Permit = "*"

	policySumBytes = 16
)

// policySum returns the hash of a stored policy.
func policySum(stored []byte) string {
	sum := sha256.Sum256(stored)
	return string(sum[:policySumBytes])
}

// Permit returns the permit of one of a's tokens.
func (a Access) Permit(t kv.Token) Permit { return Permit(string(t.Hash[:]) + a.a.sums[t.Policy]) }

// CheckPermit returns an error if p doesn't hold at the cluster time now. The node that allowed the command must then
// decide again.
func (a Access) CheckPermit(p Permit, now time.Time) *kv.Error {
	if p == PermitAlways || !a.Enabled() {
		return nil
	}
	var hash [sha256.Size]byte
	sum := string(p[copy(hash[:], p):])
	t, policy, ok := a.Token(hash)
	// A token with the permission auth may do everything, so a change of its policy doesn't void its permit. Otherwise
	// the bearer of a stolen token could delay its revocation by changing the administrator's policy.
	if ok && (sum == a.a.sums[t.Policy] || policy.Has(kv.PermissionAuth)) && (t.ExpiresAt.IsZero() || now.Before(t.ExpiresAt)) {
		return nil
	}
	return errPermit()
}

func errPermit() *kv.Error {
	e := kv.NotApplied(kv.CodeNotReady, "the token or its policy has just changed; try again")
	e.RetryAfter = time.Second
	return e
}
