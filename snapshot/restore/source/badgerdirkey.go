package source

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/settkv/sett/kv/input"
)

// parseBadgerKey returns the keys that a key file may stand for: its bytes, as Badger's own program reads them, or its text,
// plain or in hex or base64. Only the database can tell which one is meant.
func parseBadgerKey(file []byte) ([][]byte, error) {
	decoded, _ := input.Decode(file) // raw bytes need not be text
	text := input.Secret(string(decoded))
	keys := [][]byte{file, []byte(text)}
	for _, decode := range []func(string) ([]byte, error){hex.DecodeString, base64.StdEncoding.DecodeString} {
		if key, err := decode(text); err == nil {
			keys = append(keys, key)
		}
	}
	keys = slices.DeleteFunc(keys, func(key []byte) bool { return len(key) != 16 && len(key) != 24 && len(key) != 32 })
	if len(keys) == 0 {
		return nil, fmt.Errorf("the file has %d bytes; want a key of 16, 24 or 32 bytes: raw, hex or base64", len(file))
	}
	return keys, nil
}
