package takeover

import (
	"errors"
	"fmt"

	"github.com/settkv/sett/kv"
)

// checkProtection returns an error if etcd's files would expose encrypted data, or shut out the holder of a token.
func checkProtection(encrypted, requiresTokens bool, tokens []kv.Token) error {
	const remedy = "; Sett's data is unchanged: give --force to hand it back nevertheless"
	if encrypted {
		return errors.New("the data is encrypted, and etcd's files can't be" + remedy)
	}
	for _, t := range tokens {
		if requiresTokens && (!t.User || !t.ExpiresAt.IsZero()) {
			return fmt.Errorf("the token %s would stop working, because etcd has only users that don't expire%s",
				t.Name, remedy)
		}
	}
	return nil
}
