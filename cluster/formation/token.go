package formation

import (
	"crypto/sha256"
	"encoding/hex"

	"github.com/google/uuid"
)

// etcd's users keep clusters apart by a token, but a member's flags may change after the formation. So a cluster that
// is formed with a token has a hash of it in its id, and every member knows the token from its data. Such an id is a
// UUID of version 8 that ends in the hash. Any other id says nothing about a token. For example, a founder with the
// token "staging" sees from the id alone that a cluster was formed with another one.
//
// Invariant (one formation): a founder forms and joins no cluster of another token.
const (
	tokenHashBytes = 4

	otherToken = "it has another " + EtcdTokenFlag + " than this node"
)

// HashToken returns the hash of a token in hexadecimal, or "" for no token.
func HashToken(token string) string {
	if token == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:tokenHashBytes])
}

// TokenOf returns the hash of the token in a cluster id, or "" if the id has none.
func TokenOf(clusterID string) string {
	id, err := uuid.Parse(clusterID)
	if err != nil || id.Version() != tokenUUIDVersion {
		return ""
	}
	return hex.EncodeToString(id[len(id)-tokenHashBytes:])
}

// differ reports whether both values are known and not equal.
func differ(a, b string) bool { return a != "" && b != "" && a != b }

// founderToken returns the hash of the token with which this node would form a cluster, or "" if it forms none.
func (cfg *Config) founderToken() string {
	if cfg.BootstrapExpect == 0 {
		return ""
	}
	return HashToken(cfg.Token)
}

// boundToken returns the hash of the token that binds a node: that of its cluster, or else the one with which it would
// form one.
func boundToken(clusterID, founderToken string) string {
	if clusterID != "" {
		return TokenOf(clusterID)
	}
	return founderToken
}
