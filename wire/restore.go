package wire

import (
	"encoding/hex"

	"github.com/settkv/sett/kv"
)

// RestoreResponse is the whole response to a restore. Restored lacks the warnings, so that it can be compared.
type RestoreResponse struct {
	Restored
	Warnings []string `json:"warnings,omitempty"`
}

// AccessChange is a change of the tokens and policies that takes effect with a restore. Exactly one field is set. The
// policy and the token have their names.
type AccessChange struct {
	Policy *Policy `json:"policy,omitzero"`
	Token  *Token  `json:"token,omitzero"`
	// Enable makes all requests need a token, like EnableAccess.Existing.
	Enable bool `json:"enable,omitzero"`
}

// NewAccessChange returns the JSON form of c, which must only set a policy, set a token, or be the edit kv.EditEnable.
func NewAccessChange(c kv.AccessChange) (AccessChange, error) {
	switch {
	case c.SetPolicy != nil && c == kv.AccessChange{SetPolicy: c.SetPolicy}:
		return AccessChange{Policy: new(NewPolicy(*c.SetPolicy))}, nil
	case c.SetToken != nil && c == kv.AccessChange{SetToken: c.SetToken, KeepSecret: c.KeepSecret}:
		f := NewToken(*c.SetToken)
		f.LoginsSince, f.PasswordHash = c.SetToken.Since, c.SetToken.Password
		if !c.KeepSecret {
			f.SHA256 = hex.EncodeToString(c.SetToken.Hash[:])
		}
		return AccessChange{Token: &f}, nil
	case c.Edit != nil && c.Edit.Kind == kv.EditEnable && c.Edit.Token == "" && c == kv.AccessChange{Edit: c.Edit}:
		return AccessChange{Enable: true}, nil
	}
	return AccessChange{}, kv.NotApplied(kv.CodeInvalidArgument,
		"the API has no request for this change; set one policy or one token at a time")
}

// Change returns the change that f describes.
func (f AccessChange) Change() (kv.AccessChange, error) {
	switch {
	case f.Policy != nil && f == AccessChange{Policy: f.Policy}:
		p, err := f.Policy.Policy(f.Policy.Name)
		return kv.AccessChange{SetPolicy: &p}, err
	case f.Token != nil && f == AccessChange{Token: f.Token} && !f.Token.Rotate:
		return f.Token.Change(f.Token.Name)
	case f == AccessChange{Enable: true}:
		return kv.AccessChange{Edit: &kv.AccessEdit{Kind: kv.EditEnable}}, nil
	}
	return kv.AccessChange{}, badBody(`needs exactly one of a policy, a token without rotate, and "enable":true`)
}
