package backup

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
)

// PublicKeys returns the public keys to which s encrypts, sorted, one a line. A pass phrase and a nil Secret have none.
func (s *Secret) PublicKeys() string {
	if s == nil {
		return ""
	}
	var keys []string
	for _, r := range s.recipients {
		if key, ok := r.(fmt.Stringer); ok {
			keys = append(keys, key.String())
		}
	}
	slices.Sort(keys)
	return strings.Join(slices.Compact(keys), "\n")
}

// Fingerprint returns a short hash of the public keys. It is "" only if s is nil.
func (s *Secret) Fingerprint() string {
	if s == nil {
		return ""
	}
	sum := sha256.Sum256([]byte(s.PublicKeys()))
	return hex.EncodeToString(sum[:8])
}
