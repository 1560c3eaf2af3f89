package wire

import (
	"time"

	"github.com/settkv/sett/kv"
)

// Identity is the JSON form of a kv.Identity. While requests need no token, it has only AuthEnabled.
type Identity struct {
	AuthEnabled bool      `json:"auth_enabled"`
	Name        string    `json:"name,omitzero"`
	Policy      *Policy   `json:"policy,omitzero"`
	ExpiresAt   time.Time `json:"expires_at,omitzero"`
}

// NewIdentity returns the JSON form of id.
func NewIdentity(id kv.Identity) Identity {
	if id.Name == "" {
		return Identity{}
	}
	return Identity{AuthEnabled: true, Name: id.Name, Policy: new(NewPolicy(id.Policy)), ExpiresAt: id.ExpiresAt}
}

// Identity returns the identity that f describes.
func (f *Identity) Identity() (id kv.Identity, err error) {
	id = kv.Identity{Name: f.Name, ExpiresAt: f.ExpiresAt}
	if f.Policy != nil {
		id.Policy, err = f.Policy.Policy(f.Policy.Name)
	}
	return id, err
}
