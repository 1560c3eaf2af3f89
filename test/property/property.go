// Package property runs the property tests of rapid with the seed of the test run. Rapid alone draws a random seed.
package property

import (
	"flag"
	"strconv"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"github.com/settkv/sett/test/long"
)

// setSeed sets rapid's seed, unless the user has chosen one. All tests of a process share it.
var setSeed = sync.OnceValue(func() error {
	seed := flag.Lookup("rapid.seed").Value
	if seed.String() != "0" {
		return nil
	}
	return seed.Set(strconv.FormatUint(long.SeedOf("rapid"), 10))
})

// Check calls rapid.Check with a seed that depends only on TEST_SEED. The flag -rapid.seed overrides it.
func Check(t *testing.T, property func(*rapid.T)) {
	t.Helper()
	if err := setSeed(); err != nil {
		t.Fatal(err)
	}
	rapid.Check(t, property) //nolint:forbidigo // the seed is set
}
