package access

import "github.com/settkv/sett/kv"

// Mirror changes the tokens and policies of a standby in one step. The drops come first.
type Mirror struct {
	// Revision is that of the kv.AccessState for which the change was planned.
	Revision     uint64                `json:"revision"`
	DropTokens   []string              `json:"drop_tokens,omitzero"`
	DropPolicies []string              `json:"drop_policies,omitzero"`
	Policies     []Mirrored[kv.Policy] `json:"policies,omitzero"`
	Tokens       []Mirrored[kv.Token]  `json:"tokens,omitzero"`
	Closed       bool                  `json:"closed,omitzero"`
}

// Mirrored is a token or a policy of a standby. Unless it is the standby's Own, it is a copy of the source's.
type Mirrored[T kv.Policy | kv.Token] struct {
	Entry T    `json:"entry"`
	Own   bool `json:"own,omitzero"`
}
