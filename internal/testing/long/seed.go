package long

import (
	"hash/fnv"
	"math/rand/v2"
	"os"
	"testing"
)

// Seed returns the seed of a random test, which the test must print. It is random unless TEST_SEED is set, as in CI. It
// then depends only on that text and on the name of the test.
func Seed(t testing.TB) uint64 {
	fixed := os.Getenv("TEST_SEED")
	if fixed == "" {
		return rand.Uint64()
	}
	h := fnv.New64a()
	h.Write([]byte(fixed + " " + t.Name()))
	return h.Sum64()
}
