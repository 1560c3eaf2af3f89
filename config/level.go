package config

import (
	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/base/input"
)

// heldLevel is the type of hold-feature-level. The way back is tested from level 4 on.
var heldLevel = orZero(integer[uint64](feature.Level4, feature.Highest), func(s string) bool {
	return input.Word(s) == "0" || input.Off(s)
})
