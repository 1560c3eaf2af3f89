package fsm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/state/codec"
	"github.com/settkv/sett/internal/state/command"
	"github.com/settkv/sett/internal/state/mvcc"
	"github.com/settkv/sett/kv"
)

// The JSON of a policy or a token can exceed one value of the data store. It is then stored in pieces of
// command.MaxMetadataBytes: a policy of 600 KiB takes "policy/a", "more/1/policy/a" and "more/2/policy/a".
const metaMore = "more/" // needs feature.BigPolicies

func pieceName(name string, n int) string {
	if n == 0 {
		return name
	}
	return fmt.Sprintf("%s%d/%s", metaMore, n, name)
}

// checkSizes rejects a draft that the feature level can't store.
func (b *batch) checkSizes(d draft) *kv.Error {
	for _, v := range d.writes {
		if len(v) > command.MaxMetadataBytes && b.f.state.Level < feature.BigPolicies {
			return kv.NotApplied(kv.CodeTooLarge, "a policy or token of more than %d bytes in JSON needs feature level %d; "+
				"make it smaller, or upgrade all nodes", command.MaxMetadataBytes, feature.BigPolicies)
		}
	}
	return nil
}

// setInPieces is set for a value of any size. It replaces one of oldBytes.
func (b *batch) setInPieces(name string, v []byte, oldBytes int) {
	for n := 0; n == 0 || n*command.MaxMetadataBytes < oldBytes; n++ {
		b.set(pieceName(name, n), nil)
	}
	for n, piece := range slices.Collect(slices.Chunk(v, command.MaxMetadataBytes)) {
		b.set(pieceName(name, n), piece)
	}
}

// storedBytes returns the size of the policy or token with a name of the metadata. It is small for a missing one.
func (a *access) storedBytes(name string) int {
	if policy, ok := strings.CutPrefix(name, metaPolicies); ok {
		return len(codec.EncodeJSON(new(a.policies[policy])))
	}
	return len(codec.EncodeJSON(a.tokens[strings.TrimPrefix(name, metaTokens)]))
}

// joinPieces returns the whole value of the metadata whose first piece is v.
func joinPieces(r *engine.Reader, name string, v []byte) ([]byte, error) {
	for n := 1; len(v) == n*command.MaxMetadataBytes; n++ {
		piece, _, err := r.Get(mvcc.MetadataKey(pieceName(name, n)))
		if err != nil {
			return nil, err
		}
		v = slices.Concat(v, piece)
	}
	return v, nil
}
