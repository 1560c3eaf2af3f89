package property

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestCheckRepeatsItsValues(t *testing.T) {
	draw := func() (values []uint64) {
		Check(t, func(t *rapid.T) { values = append(values, rapid.Uint64().Draw(t, "value")) })
		return values
	}
	if first, second := draw(), draw(); len(first) == 0 || !slices.Equal(first, second) {
		t.Errorf("two checks drew %v and %v", first, second)
	}
}
