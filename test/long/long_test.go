package long

import "testing"

func TestSeedIsFixedByDefault(t *testing.T) {
	with := func(value string) uint64 {
		t.Setenv("TEST_SEED", value)
		return Seed(t)
	}
	if plain := with(""); plain != with("1") || plain == with("2") {
		t.Errorf("the seed is %d by default, %d with TEST_SEED=1, and %d with 2", plain, with("1"), with("2"))
	}
}
